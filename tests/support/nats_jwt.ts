/**
 * The JWTs of a NATS operator, its accounts and their users.
 *
 * @module
 */
const base64 = (data) => Buffer.from(data).toString("base64url");

export const UNLIMITED = { subs: -1, data: -1, payload: -1 };

export function jwt(issuer, subject, nats, exp?: number): string {
  const claims = {
    iss: issuer.getPublicKey(),
    sub: subject.getPublicKey(),
    iat: 1,
    exp,
    nats: { ...nats, version: 2 },
  };
  const signed = [{ typ: "JWT", alg: "ed25519-nkey" }, claims]
    .map((part) => base64(JSON.stringify(part)))
    .join(".");
  return `${signed}.${base64(issuer.sign(Buffer.from(signed)))}`;
}
