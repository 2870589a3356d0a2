/** The version of the package. A test keeps it equal to the one in package.json. */
export const VERSION = "0.12.0";
