type Setting = "desktop" | "sound" | "offer";

/** These settings belong to this browser, and are on until the user turns them off. */
export const isEnabled = (setting: Setting) => localStorage.getItem(`alerts:${setting}`) !== "off";

export const setEnabled = (setting: Setting, on: boolean) =>
  localStorage.setItem(`alerts:${setting}`, on ? "on" : "off");
