/**
 * Asks for the token.
 *
 * @module
 */
import type { JSX } from "preact";
import { setToken } from "../api.ts";
import { Logo } from "../parts/icon.tsx";

/** There is nothing else on this page. */
const focus = (input: HTMLInputElement | null) => input?.focus();

export function SignInPage({ wasRefused }: { readonly wasRefused: boolean }): JSX.Element {
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const token = new FormData(event.currentTarget as HTMLFormElement).get("token");
    // A header carries printable ASCII only. Another text is wrong in any case.
    setToken(
      String(token)
        .trim()
        .replace(/[^!-~]/g, "?"),
    );
  };
  return (
    <main class="sign-in">
      <form onSubmit={submit}>
        <Logo />
        <h1>Sign in to Eddy</h1>
        <label>
          Token
          <input
            name="token"
            type="password"
            required
            ref={focus}
            autocomplete="current-password"
            aria-describedby="hint"
          />
        </label>
        {wasRefused && (
          <p class="error" role="alert">
            This token is wrong.
          </p>
        )}
        <button type="submit" class="primary">
          Sign in
        </button>
        <p id="hint">
          The value of <code>EDDY_TOKEN</code> or <code>EDDY_HTTP_TOKEN</code>, or of{" "}
          <code>EDDY_HTTP_READ_TOKEN</code> to only look. It stays in this tab.
        </p>
      </form>
    </main>
  );
}
