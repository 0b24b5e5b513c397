// The user's notification preferences, devices and address. The relay applies the same preferences to
// push and email. See services/docs/how-to/notifications.md.

import { create } from "zustand";
import { api } from "../relay/http";
import type { Arguments, Output, Route } from "../relay/routes";
import type {
  NotificationAccount as Account,
  NotificationLevel as Level,
  Preferences,
  PreferencesChange,
} from "../relay/schema";

export type { Account, Level, Preferences };

export const useAccount = create<{ data?: Account; error?: unknown }>(() => ({}));

const defaults: Preferences = { channels: {}, keywords: [], paused_until: 0, updated_at: 0 };

export const preferences = () => useAccount.getState().data?.preferences ?? defaults;

let lastRequest: Promise<unknown> | undefined;

/** The routes that respond with the account. */
type AccountRoute = { [R in Route]: Output<R> extends Account ? R : never }[Route];

/** Like api, and stores the response. Calls run one after another, so that the latest response is kept. */
export function callAccount<R extends AccountRoute>(route: R, ...input: Arguments<R>): Promise<Account> {
  const request = Promise.allSettled([lastRequest]).then(async () => {
    const account = (await api(route, ...input)) as Account;
    useAccount.setState({ data: account }, true);
    return account;
  });
  lastRequest = request;
  return request;
}

export const loadAccount = () =>
  callAccount("GET /api/notifications").catch((error) => void useAccount.setState({ error }));

export const savePreferences = (body: PreferencesChange) =>
  callAccount("POST /api/notifications/preferences", { body });

/** Reports whether a time is within "do not disturb" or the quiet hours. */
export function isSilent({ paused_until, quiet_hours }: Preferences, seconds: number): boolean {
  if (seconds < paused_until) return true;
  if (!quiet_hours) return false;
  const { start, end, time_zone: timeZone } = quiet_hours;
  const format = new Intl.DateTimeFormat("en-GB", { timeZone, timeStyle: "short", hourCycle: "h23" });
  const clock = format.format(seconds * 1000);
  return end < start ? clock >= start || clock < end : clock >= start && clock < end;
}

/** A letter or digit of a script that separates its words. */
const wordCharacter = /^(?![\p{sc=Han}\p{sc=Hira}\p{sc=Kana}\p{sc=Hang}\p{sc=Thai}])[\p{L}\p{N}]$/u;

const sameWord = (a = "", b = "") => wordCharacter.test(a) && wordCharacter.test(b);

/** Reports whether a message has one of the keywords as a whole word. */
export function hasKeyword(message: string, keywords: string[]): boolean {
  const text = message.toLowerCase();
  return keywords.some((keyword) => {
    for (let i = text.indexOf(keyword); i >= 0; i = text.indexOf(keyword, i + 1)) {
      if (!sameWord(text[i - 1], keyword[0]) && !sameWord(keyword.at(-1), text[i + keyword.length]))
        return true;
    }
    return false;
  });
}
