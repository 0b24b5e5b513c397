// Tells the relay while the user is here, so that it sends no push or email, and the page alerts instead.

import { api } from "../relay/http";
import { useAccount } from "../state/notifications";
import { closeNotifications } from "./worker";

const idleMs = 3 * 60_000;
/** The relay's record lasts for 90 seconds. */
const repeatMs = 60_000;
const checkMs = 5000;

let inputAt = 0;
let reportedAt = 0;
let reported = false;

/** Reports whether the relay was last told that the user is here. */
export const isActive = () => reported;

function check() {
  const account = useAccount.getState().data;
  const reachable = Boolean(account?.devices.length || account?.email.subscribed);
  const active = reachable && !document.hidden && Date.now() - inputAt < idleMs;
  if (active === reported && (!active || Date.now() - reportedAt < repeatMs)) return;
  if (active && !reported) closeNotifications().catch(console.warn); // the app shows what is unread
  reported = active;
  reportedAt = Date.now();
  api("POST /api/notifications/activity", { body: { active } }).catch(console.warn);
}

export function reportActivity() {
  const onInput = () => {
    inputAt = Date.now();
    if (!reported) check();
  };
  for (const type of ["pointerdown", "pointermove", "keydown", "wheel"])
    addEventListener(type, onInput, { capture: true, passive: true });
  addEventListener("focus", onInput);
  document.addEventListener("visibilitychange", check);
  setInterval(check, checkMs);
}
