/**
 * Asks before something is changed, and reports what was done.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError, type Queue, refresh } from "../api.ts";

export interface Question {
  readonly title: string;
  /** Says exactly what will happen. */
  readonly text: ComponentChildren;
  /** The button's text, such as `Delete 12 jobs`. */
  readonly verb: string;
  readonly isDangerous?: boolean;
  /** Does it, and returns what was done. Gets the fields of the text. */
  run(fields: FormData): Promise<string>;
}

/** Returns a question about the present state of the queues. */
type Asking = (queues: readonly Queue[]) => Question;

interface Place {
  open(asking: Asking): void;
  notify(notice: string): void;
}
let place: Place = { open() {}, notify() {} };

/** Opens the dialog. The question follows the queues while it is open. */
export function ask(asking: Asking): void {
  place.open(asking);
}

/** Does something that needs no question, and reports the outcome. */
export async function act(run: () => Promise<string>): Promise<void> {
  try {
    place.notify(await run());
  } catch (error) {
    const isRefused = error instanceof ApiError && error.status >= 400 && error.status < 500;
    const outcome = isRefused ? "Nothing was changed." : "It may be done, or only a part of it.";
    place.notify(`${outcome} ${(error as Error).message}`);
  }
  refresh();
}

const NOTICE_MS = 20_000;

/** The place where questions and notices appear. The page has one. */
export function Questions({ queues }: { readonly queues: readonly Queue[] }): JSX.Element {
  const [asked, setAsked] = useState<{ readonly asking: Asking }>();
  const [notice, setNotice] = useState("");
  useEffect(() => {
    place = {
      open(asking) {
        setAsked({ asking });
        setNotice("");
      },
      notify: setNotice,
    };
  }, []);
  useEffect(() => {
    if (notice === "") return;
    const timer = setTimeout(() => setNotice(""), NOTICE_MS);
    return () => clearTimeout(timer);
  }, [notice]);
  return (
    <>
      {asked !== undefined && <Dialog {...asked.asking(queues)} close={() => setAsked(undefined)} />}
      <div class="notice" role="status">
        {notice !== "" && <p>{notice}</p>}
      </div>
    </>
  );
}

interface DialogProps extends Question {
  close(): void;
}

function Dialog({ title, text, verb, isDangerous = false, run, close }: DialogProps): JSX.Element {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState("");
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    const fields = new FormData(event.currentTarget as HTMLFormElement);
    setBusy(true);
    try {
      place.notify(await run(fields));
      close();
      refresh();
    } catch (failure) {
      setError((failure as Error).message);
      setBusy(false);
    }
  };
  return (
    <Modal title={title} close={close}>
      <form onSubmit={submit}>
        <div class="question">{text}</div>
        {error !== "" && (
          <p class="error" role="alert">
            {error}
          </p>
        )}
        <footer>
          <button type="button" onClick={close}>
            Cancel
          </button>
          <button type="submit" class={isDangerous ? "danger" : "primary"} disabled={isBusy}>
            {verb}
          </button>
        </footer>
      </form>
    </Modal>
  );
}

interface ModalProps {
  readonly title: string;
  readonly children: ComponentChildren;
  close(): void;
}

export function Modal({ title, children, close }: ModalProps): JSX.Element {
  const element = useRef<HTMLDialogElement>(null);
  // Before the text can be seen, so that no key is missed.
  useLayoutEffect(() => {
    const dialog = element.current;
    const before = document.activeElement;
    dialog?.showModal();
    return () => {
      dialog?.close();
      // The dialog does this itself, but not if it is removed while it closes.
      if (before instanceof HTMLElement) before.focus();
    };
  }, []);
  return (
    <dialog ref={element} onCancel={close} aria-labelledby="question">
      <h2 id="question" aria-live="polite">
        {title}
      </h2>
      {children}
    </dialog>
  );
}
