import { useCallback, useLayoutEffect, useRef, useState } from "react";

const tolerancePixels = 40;

/** Keeps an element scrolled to the bottom as it or its content resizes, until the user scrolls up. */
export function useStickToBottom() {
  const scroller = useRef<HTMLDivElement>(null);
  const following = useRef(true);
  const [atBottom, setAtBottom] = useState(true);

  const scrollToBottom = useCallback(() => {
    following.current = true;
    scroller.current?.scrollTo({ top: scroller.current.scrollHeight });
  }, []);

  useLayoutEffect(() => {
    const element = scroller.current;
    if (!element) return;
    let previous = { top: 0, max: 0 };
    element.onscroll = () => {
      const top = element.scrollTop;
      const max = element.scrollHeight - element.clientHeight;
      const resized = Math.abs(max - previous.max); // measuring rows also moves the position
      if (max - top < tolerancePixels) following.current = true;
      else if (previous.top - top > resized) following.current = false;
      previous = { top, max };
      setAtBottom(following.current);
    };
    const observer = new ResizeObserver(() => following.current && scrollToBottom());
    for (const target of [element, ...element.children]) observer.observe(target);
    return () => observer.disconnect();
  }, [scrollToBottom]);

  return { scroller, atBottom, scrollToBottom };
}
