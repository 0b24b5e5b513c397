// The one live region through which the app speaks to a screen reader. It is in index.html, because a
// screen reader misses the first change of a new region.

/** How long a sentence stays in the page. A screen reader has queued it long before. */
const keepMs = 7000;

/** Has a screen reader speak a sentence, after whatever it is saying. */
export function announce(sentence: string) {
  const line = document.createElement("div");
  line.textContent = sentence;
  document.getElementById("announcements")?.append(line);
  setTimeout(() => line.remove(), keepMs);
}
