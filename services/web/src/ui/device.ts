// What the app must know about the device, where no feature can be tested instead.

/** Every browser on an iPhone or iPad is built on Safari's engine. An iPad claims to be a Mac. */
export const isIos = () => /iPhone|iPad|Mac/.test(navigator.userAgent) && navigator.maxTouchPoints > 1;

/** Reports whether the app was opened from the Home Screen or the Dock, and not in a browser's tab. */
export const isInstalled = () =>
  matchMedia("(display-mode: standalone)").matches ||
  ("standalone" in navigator && navigator.standalone === true);
