/**
 * The fields in which libraries keep credentials. `docs/reference/values.md` lists them.
 *
 * @module
 */

const NAMES: readonly string[] = /* @__PURE__ */ (
  "config options request req client socket connection " +
  "header headers rawheaders requestheaders responseheaders auth authorization cookie cookies setcookie " +
  "password secret secretkey clientsecret apikey privatekey credentials connectionstring " +
  "token accesstoken refreshtoken idtoken authtoken apitoken sessiontoken secretaccesskey"
).split(" ");

/** Case, `_` and `-` do not count. */
export function isSecretField(name: string): boolean {
  return NAMES.includes(name.toLowerCase().replace(/[_-]/g, ""));
}
