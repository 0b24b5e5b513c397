import type { ReactElement } from "react";

const list = new Intl.ListFormat("en-GB"); // unlike en-US, it puts no comma before "and"

/** Joins elements as in "a, b and c". Each element needs a unique key. */
export function Series({ children }: { children: ReactElement[] }) {
  const parts = list.formatToParts(children.map((_, index) => String(index)));
  return parts.map(({ type, value }) => (type === "element" ? children[Number(value)] : value));
}
