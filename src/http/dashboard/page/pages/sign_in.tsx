/**
 * Asks for the token.
 *
 * @module
 */
import type { JSX } from "preact";
import { type ApiError, setToken } from "../api.ts";
import { Logo } from "../parts/icon.tsx";

/** There is nothing else on this page. */
const focus = (input: HTMLInputElement | null) => input?.focus();

const OTHER_LOGIN =
  "Another login, such as a proxy's, refused the request before Eddy saw the token. Basic auth and a token " +
  "cannot be sent together, so exempt this path from that login, or pass authorize to jobs.dashboard.";

export function SignInPage({ refusal }: { readonly refusal: ApiError }): JSX.Element {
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
        {refusal.hadToken && (
          <p class="error" role="alert">
            {refusal.code === "unauthorized" ? "This token is wrong." : OTHER_LOGIN}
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
