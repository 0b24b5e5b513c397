import { type FocusEvent, type KeyboardEvent, type RefObject, useEffect, useRef, useState } from "react";
import type { VirtualizerHandle } from "virtua";
import type { Event } from "../relay/events";
import { rowsOnScreen } from "./useViewport";

/** The number of rows by which each key moves the focus. */
const steps: Record<string, number> = {
  ArrowUp: -1,
  ArrowDown: 1,
  PageUp: -10,
  PageDown: 10,
  Home: -Infinity,
  End: Infinity,
};

const controlsOf = (row: Element) =>
  [...row.querySelectorAll<HTMLElement>("a, button, textarea, audio, video, [tabindex]")].filter(
    (control) => control.tabIndex >= 0 && !control.matches(":disabled") && control.offsetParent,
  );

/** Moves the focus to the composer in the same pane as element. */
export const focusComposer = (element: Element | null) =>
  element?.closest("section")?.querySelector<HTMLElement>(".composer:not(article *) textarea")?.focus();

/**
 * Makes a list of messages one tab stop. The arrow keys move between rows, Enter moves to the controls
 * of a row, and Escape moves back. Render before and after on both sides of the scroller: they pass
 * the focus to a row, and Tab leaves the list from them.
 */
export function useRowFocus(
  scroller: RefObject<HTMLElement | null>,
  virtualizer: RefObject<VirtualizerHandle | null>,
  rows: Event[],
) {
  const start = useRef<HTMLSpanElement>(null);
  const end = useRef<HTMLSpanElement>(null);
  /** The row that had the focus last, and whether it has yet to receive it. */
  const [current, setCurrent] = useState({ id: "", pending: false });
  const index = rows.findIndex(({ id }) => id === current.id);
  const articleOf = (id?: string) =>
    scroller.current?.querySelector<HTMLElement>(`[data-row="${id}"] .message`);

  // The virtualizer hides a row until it has measured it, and a hidden element cannot take the focus.
  useEffect(() => {
    if (!current.pending) return;
    let frame = 0;
    const focus = () => {
      const article = articleOf(current.id);
      article?.focus({ preventScroll: true });
      if (article && article !== document.activeElement) frame = requestAnimationFrame(focus);
    };
    focus();
    return () => cancelAnimationFrame(frame);
  });

  const enter = ({ relatedTarget }: FocusEvent) => {
    if (!scroller.current || scroller.current.contains(relatedTarget)) return;
    const onScreen = rowsOnScreen(scroller.current);
    articleOf(onScreen.includes(current.id) ? current.id : onScreen.at(-1))?.focus({ preventScroll: true });
  };

  const move = (step: number) => {
    const next = Math.max(0, Math.min(index + step, rows.length - 1));
    virtualizer.current?.scrollToIndex(next, { align: "nearest" });
    setCurrent({ id: rows[next]?.id ?? "", pending: next !== index || current.pending });
  };

  const onFocus = ({ target }: FocusEvent) => {
    const id = target.closest<HTMLElement>("[data-row]")?.dataset.row;
    if (id) setCurrent({ id, pending: false });
  };

  const onKeyDown = (event: KeyboardEvent) => {
    const { key, shiftKey } = event;
    const target = event.target as HTMLElement;
    const article = target.closest<HTMLElement>(".message"); // none in a menu or picker, which is a portal
    if (!article || event.defaultPrevented || event.altKey || event.ctrlKey || event.metaKey) return;
    const onRow = target === article;
    const controls = controlsOf(article);
    const step = steps[key];
    if (key === "Tab" && (onRow || (!shiftKey && target === controls.at(-1))))
      return (shiftKey ? start : end).current?.focus({ preventScroll: true }); // the browser continues
    if (key === "Tab" && shiftKey && target === controls[0]) article.focus();
    else if (key === "Escape" && onRow) focusComposer(article);
    else if (key === "Escape" && !target.closest(".composer")) article.focus();
    else if (key === "Enter" && onRow) controls[0]?.focus();
    else if (step && onRow && !shiftKey) move(step);
    else return;
    event.preventDefault();
  };

  const edge = { tabIndex: 0, onFocus: enter };
  return {
    before: <span ref={start} {...edge} />,
    after: <span ref={end} {...edge} />,
    handlers: { onFocus, onKeyDown },
    /** Removing the focused row from the DOM would lose the focus. */
    keepMounted: index >= 0 ? [index] : [],
  };
}
