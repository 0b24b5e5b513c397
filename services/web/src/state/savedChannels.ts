// The IDs of the channels that the user had joined last. After a reload, the app subscribes to them while it
// asks the relay for the current list, which saves a round trip.

const storageKey = "channel-ids";
const maxChannels = 500;

/** The stored text. It is undefined while nothing may be saved. */
let saved: string | undefined;

export function restoreChannelIds(): string[] {
  saved = localStorage.getItem(storageKey) ?? "";
  return saved.match(/[\w-]+/g) ?? [];
}

export function saveChannelIds(ids: string[]) {
  const text = ids.slice(0, maxChannels).join(" ");
  if (saved === undefined || saved === text) return;
  if (!localStorage.getItem("session")) return; // this or another tab has signed out
  saved = text;
  try {
    localStorage.setItem(storageKey, text);
  } catch (error) {
    console.warn(error); // the storage is full
  }
}

/** Erases the saved IDs, and saves no more until the page is reloaded. */
export function eraseChannelIds() {
  saved = undefined;
  localStorage.removeItem(storageKey);
}
