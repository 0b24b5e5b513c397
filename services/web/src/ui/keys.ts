// Reads the keyboard in the same way with every layout and input method.

/** The key code of a key press that an input method has handled. */
const inputMethodKeyCode = 229;

/**
 * Keeps the keys that an input method handles from the app and its libraries. The Enter that confirms
 * a Japanese word must not also send a message, and the Escape that cancels it must not close a dialog.
 */
export function ignoreComposingKeys() {
  const stop = (event: KeyboardEvent) => {
    // Safari ends the composition before it reports the Enter that confirmed it.
    const isComposing = event.isComposing || event.keyCode === inputMethodKeyCode;
    // The workflow editor follows compositions itself.
    if (isComposing && !(event.target as HTMLElement).isContentEditable) event.stopImmediatePropagation();
  };
  addEventListener("keydown", stop, { capture: true });
}

type KeyPress = Pick<KeyboardEvent, "key" | "code" | "altKey" | "ctrlKey" | "metaKey" | "shiftKey">;

/**
 * Returns the name of a key combination, such as "Mod+Shift+F". Mod is Ctrl or ⌘. A key that types no
 * Latin letter counts as the letter at its position on a US keyboard, so Ctrl+ن is "Mod+K".
 */
export function shortcutOf({ key = "", code = "", altKey, ctrlKey, metaKey, shiftKey }: KeyPress): string {
  const isSlash = key === "/" || (code === "Slash" && /^\p{L}$/u.test(key) && !/\p{sc=Latin}/u.test(key));
  const letter = /^[a-z]$/i.test(key) ? key.toUpperCase() : code.match(/^Key([A-Z])$/)?.[1];
  // Many layouts need Shift to type a slash.
  const modifiers = [(ctrlKey || metaKey) && "Mod", altKey && "Alt", shiftKey && !isSlash && "Shift"];
  return [...modifiers.filter(Boolean), isSlash ? "/" : (letter ?? key)].join("+");
}
