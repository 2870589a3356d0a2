// The source of `eddy/app`, for the files that tests write. On Node, jiti leaves a module of this kind and its
// imports to the runtime. It would otherwise compile all of Eddy for each test.
export * from "../../../runtimes/app/mod.ts";
