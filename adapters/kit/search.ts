export { lowerCase, searchFor } from "../../src/util/search.ts";
