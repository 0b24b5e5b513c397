// The one live region through which the app speaks to a screen reader. It is in index.html, because a
// screen reader misses the first change of a new region.

/** How long a sentence stays in the page. A screen reader has queued it long before. */
const keepMs = 7000;
/** A browser reports changes in batches, and in any order within a batch. This exceeds its interval. */
const pauseMs = 500;

/** The sentences that wait for the end of a pause. Unset between pauses. */
let waiting: string[] | undefined;

function endPause() {
  const text = waiting?.join("\n");
  waiting = undefined;
  if (text) announce(text);
}

/** Has a screen reader speak a sentence, after whatever it is saying. */
export function announce(sentence: string) {
  if (waiting) return void waiting.push(sentence);
  waiting = [];
  setTimeout(endPause, pauseMs);
  const line = document.createElement("div");
  line.textContent = sentence;
  document.getElementById("announcements")?.append(line);
  setTimeout(() => line.remove(), keepMs);
}
