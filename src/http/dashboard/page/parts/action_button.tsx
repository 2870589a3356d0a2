/**
 * A button that changes something, or asks whether to.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useIsBusy } from "../busy.ts";
import { Icon, type IconName } from "./icon.tsx";

interface ActionButtonProps {
  readonly icon?: IconName;
  readonly class?: string;
  /** False if the action does not fit now. The button keeps its place. Default true. */
  readonly applies?: boolean;
  /** Its name for screen readers, if other rows have the same button. */
  readonly label?: string;
  readonly children?: ComponentChildren;
  /** Left out for the button that sends a form. */
  onClick?(): unknown;
}

export function ActionButton(props: ActionButtonProps): JSX.Element {
  const { icon, applies = true, children, onClick } = props;
  const isDisabled = useIsBusy() || !applies;
  return (
    <button
      type={onClick ? "button" : "submit"}
      class={props.class}
      aria-label={props.label}
      // With `disabled`, the button would lose the keyboard's focus.
      aria-disabled={isDisabled}
      onClick={(event) => (isDisabled ? event.preventDefault() : onClick?.())}
    >
      {icon && <Icon name={icon} />} {children}
    </button>
  );
}
