/**
 * Asks before something is changed, and reports what was done.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError, delay, type Queue, refresh } from "../api.ts";
import { acceptClick, keepFocus, whileBusy } from "../busy.ts";
import { useRoute } from "../route.ts";
import { ActionButton } from "./action_button.tsx";

/** Says what was done. */
export type Notice = string | JSX.Element;

export interface Question {
  readonly title: string;
  /** Says exactly what will happen. */
  readonly text: ComponentChildren;
  /** The button's text, such as `Delete 12 jobs`. */
  readonly verb: string;
  readonly isDangerous?: boolean;
  /** Carries out the action. Gets the values of the form fields in `text`. */
  run(fields: FormData): Promise<Notice>;
}

/** Draws a dialog about the present state of the queues. */
type Drawing = (queues: readonly Queue[], close: () => void) => JSX.Element;

interface Place {
  open(draw: Drawing): void;
  notify(notice: Notice): void;
}
let place: Place = { open() {}, notify() {} };

export function openDialog(draw: Drawing): void {
  if (acceptClick()) place.open(draw);
}

export function notify(notice: Notice): void {
  place.notify(notice);
}

/** Asks about an action that takes one request. The question is redrawn when the queues change. */
export function ask(asking: (queues: readonly Queue[]) => Question): void {
  openDialog((queues, close) => <Dialog {...asking(queues)} close={close} />);
}

/** Buttons stay disabled for at least so many milliseconds. Otherwise a double tap could hit another one. */
const SECOND_PRESS_MS = 500;

/** Does something that needs no question, and reports the outcome. */
export function act(run: () => Promise<Notice>): Promise<void> {
  return whileBusy(async () => {
    const secondPress = delay(SECOND_PRESS_MS);
    notify("");
    const notice = await run().catch(failureText);
    await Promise.all([refresh(), secondPress]);
    notify(notice);
  });
}

function failureText(error: Error): string {
  const isRefused = error instanceof ApiError && error.status >= 400 && error.status < 500;
  return `${isRefused ? "Nothing was changed." : "It may be done, or only a part of it."} ${error.message}`;
}

const NOTICE_MS = 20_000;

/** The place where questions and notices appear. The page has one. */
export function Questions({ queues }: { readonly queues: readonly Queue[] }): JSX.Element {
  const [opened, setOpened] = useState<{ readonly draw: Drawing }>();
  const [notice, setNotice] = useState<Notice>("");
  useLayoutEffect(() => {
    place = {
      open(draw) {
        setOpened({ draw });
        setNotice("");
      },
      notify: setNotice,
    };
  }, []);
  // Closes the dialog when a link in it, or the browser's Back, leads to another page.
  useLayoutEffect(() => setOpened(undefined), [useRoute().path.join("/")]);
  useEffect(() => {
    if (notice === "") return;
    const timer = setTimeout(() => setNotice(""), NOTICE_MS);
    return () => clearTimeout(timer);
  }, [notice]);
  return (
    <>
      {opened?.draw(queues, () => setOpened(undefined))}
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
  const [error, setError] = useState("");
  const form = useRef<HTMLFormElement>(null);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const fields = new FormData(event.currentTarget as HTMLFormElement);
    void whileBusy(async () => {
      try {
        notify(await run(fields).finally(refresh));
        close();
      } catch (failure) {
        // If Escape has closed the dialog during the request, its error appears as a notice.
        if (form.current === null) notify(failureText(failure as Error));
        else setError((failure as Error).message);
      }
    });
  };
  return (
    <Modal title={title} close={close}>
      <form ref={form} onSubmit={submit}>
        <div class="question">{text}</div>
        {error !== "" && (
          <p class="error" role="alert">
            {error}
          </p>
        )}
        <footer>
          <ActionButton onClick={close}>Close</ActionButton>
          <ActionButton class={isDangerous ? "danger" : "primary"}>{verb}</ActionButton>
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
  // Opens before the first paint. Otherwise a key that is pressed at once would miss the dialog.
  useLayoutEffect(() => {
    const dialog = element.current;
    const before = document.activeElement;
    dialog?.showModal();
    return () => {
      dialog?.close();
      // A dialog restores the focus itself, but not if it is removed while it closes.
      if (before instanceof HTMLElement) before.focus();
      queueMicrotask(keepFocus);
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
