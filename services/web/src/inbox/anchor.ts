// Keeps the card under the pointer in place while the cards above it grow, shrink or leave.
// A browser's own scroll anchoring follows the top of the list, and does nothing in a list that is too short.

const anchors = ":scope > section > :is(header, article)";

/** Anchors a list of sections that is directly in a Page, and returns a function to stop. */
export function anchorToPointer(list: HTMLElement) {
  const scroller = list.closest(".page-body") as HTMLElement;
  /** It gets the blank space, because a ResizeObserver must not resize what it observes. */
  const frame = list.parentElement as HTMLElement;
  /** The vertical position of the mouse or of the last tap, while that is in the list. */
  let pointerY: number | undefined;
  /** offset is where the element would be in the window if the list were not scrolled. */
  let anchor: { element: Element; offset: number; scrollTop: number } | undefined;
  /** The blank space above the list, in pixels. It stands in for a negative scroll position. */
  let gap = 0;
  /** Whether a card has been drawn, at which a finger may be aiming. */
  let hasDrawnCard = false;
  let width = scroller.clientWidth;

  const offsetOf = (element: Element) => element.getBoundingClientRect().top + scroller.scrollTop;

  const scrollTo = (position: number) => {
    const top = Math.max(0, position - gap);
    gap = pointerY === undefined ? 0 : Math.max(0, gap - position);
    frame.style.paddingTop = `${gap}px`;
    if (top === 0) frame.style.minHeight = "";
    if (top > scroller.scrollHeight - scroller.clientHeight)
      frame.style.minHeight = `${top + scroller.clientHeight}px`;
    scroller.scrollTop = top;
  };

  /**
   * Without a pointer, a list that is not scrolled keeps its own place, which a banner above it would change.
   * A banner that comes with the first cards leaves the list at its top.
   */
  const chooseAnchor = () => {
    if (pointerY === undefined && scroller.scrollTop === 0) return hasDrawnCard ? list : undefined;
    const y = pointerY ?? scroller.getBoundingClientRect().top;
    return [...list.querySelectorAll(anchors)].find((each) => each.getBoundingClientRect().bottom > y);
  };

  /** Cancels the anchor's movement since the last call, and chooses the next anchor. */
  const update = () => {
    // Turning a phone moves everything anyway, and must not scroll a list away from its top.
    if (anchor?.element === list && scroller.clientWidth !== width) anchor = undefined;
    width = scroller.clientWidth;
    const isVisible = !document.hidden && scroller.clientHeight > 0;
    const shift = isVisible && anchor?.element.isConnected ? offsetOf(anchor.element) - anchor.offset : 0;
    if (anchor && Math.abs(shift) >= 1) scrollTo(anchor.scrollTop + shift);
    const element = isVisible ? chooseAnchor() : undefined;
    anchor = element && { element, offset: offsetOf(element), scrollTop: scroller.scrollTop };
  };

  const release = () => {
    if (pointerY === undefined) return;
    pointerY = undefined;
    anchor = undefined;
    frame.style.minHeight = "";
    if (gap > 0) scrollTo(scroller.scrollTop);
    update();
  };

  const isInList = ({ target }: Event) => target instanceof Node && scroller.contains(target);
  const follow = (event: PointerEvent) => {
    if (!isInList(event)) return release();
    pointerY = event.clientY;
    update();
  };

  const listeners = new AbortController();
  const options = { signal: listeners.signal, passive: true };
  addEventListener("pointermove", follow, options);
  addEventListener("pointerdown", follow, options);
  addEventListener("pointercancel", release, options); // a finger has started to scroll
  scroller.addEventListener("mouseleave", release, options);
  scroller.addEventListener("keydown", release, options);
  scroller.addEventListener("scroll", update, options);
  document.addEventListener("visibilitychange", update, options);
  // A click can arrive between a change and the next frame, which is when sizes are reported.
  const changes = new MutationObserver(update);
  changes.observe(list, { subtree: true, childList: true, characterData: true });
  const sizes = new ResizeObserver(() => {
    hasDrawnCard = Boolean(list.querySelector("article"));
    update();
  });
  sizes.observe(list);
  sizes.observe(scroller);
  return () => {
    listeners.abort();
    changes.disconnect();
    sizes.disconnect();
    frame.style.paddingTop = "";
    frame.style.minHeight = "";
  };
}
