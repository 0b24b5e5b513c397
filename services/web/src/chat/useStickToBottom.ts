import { type RefObject, useCallback, useLayoutEffect, useRef, useState } from "react";

const tolerancePixels = 40;
const folded = '.fold[aria-expanded="false"], details:not([open]) > summary';

/**
 * Keeps an element scrolled to the bottom as it or its content resizes, until the user scrolls up.
 * It has no effect unless enabled. If it starts disabled, it follows only once the bottom is reached.
 */
export function useStickToBottom(scroller: RefObject<HTMLElement | null>, enabled: boolean) {
  const following = useRef(enabled);
  const [atBottom, setAtBottom] = useState(true);

  const scrollToBottom = useCallback(() => {
    following.current = true;
    scroller.current?.scrollTo({ top: scroller.current.scrollHeight });
  }, [scroller]);

  useLayoutEffect(() => {
    const element = scroller.current;
    if (!element || !enabled) {
      following.current = false;
      return;
    }
    let previous = { top: 0, max: 0 };
    const measure = () => {
      if (element.clientHeight === 0) return; // hidden behind a thread
      const top = element.scrollTop;
      const max = element.scrollHeight - element.clientHeight;
      const resized = Math.abs(max - previous.max); // measuring rows also moves the position
      if (max - top < tolerancePixels) following.current = true;
      else if (previous.top - top > resized) following.current = false;
      previous = { top, max };
      setAtBottom(following.current);
    };
    // Following the bottom would push the start of what the user unfolds off the screen.
    const onClick = ({ target }: MouseEvent) => {
      if ((target as Element).closest(folded)) following.current = false;
    };
    const observer = new ResizeObserver(() => (following.current ? scrollToBottom() : measure()));
    for (const target of [element, ...element.children]) observer.observe(target);
    element.addEventListener("scroll", measure);
    element.addEventListener("click", onClick);
    return () => {
      observer.disconnect();
      element.removeEventListener("scroll", measure);
      element.removeEventListener("click", onClick);
    };
  }, [scroller, enabled, scrollToBottom]);

  return { atBottom, scrollToBottom };
}
