/** The tokens of the tests' apps. */
export const TOKEN = "full-token";
export const READ_TOKEN = "read-token";
