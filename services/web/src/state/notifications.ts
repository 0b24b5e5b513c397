// The user's notification preferences, devices and address. The relay applies the same preferences to
// push and email. See services/docs/how-to/notifications.md.

import { create } from "zustand";
import { api } from "../relay/http";

export type Level = "default" | "all" | "mentions" | "none";

export interface Preferences {
  channels: Record<string, Level>;
  /** In lowercase. */
  keywords: string[];
  /** Times have the form 22:00. */
  quiet_hours?: { start: string; end: string; time_zone: string };
  /** The end of "do not disturb", and the last change of channels, in Unix seconds. */
  paused_until: number;
  updated_at: number;
}

/** The response of GET /api/notifications, and of the routes that change it. */
export interface Account {
  preferences: Preferences;
  devices: { id: string; name: string; created_at: number; failing: boolean }[];
  email: { available: boolean; address: string; subscribed: boolean; pending: string; suggested: string };
  push_key: string;
  hide_text: boolean;
}

export const useAccount = create<{ data?: Account; error?: unknown }>(() => ({}));

const defaults: Preferences = { channels: {}, keywords: [], paused_until: 0, updated_at: 0 };

export const preferences = () => useAccount.getState().data?.preferences ?? defaults;

let lastRequest: Promise<unknown> | undefined;

/** Calls a route below /api/notifications. Calls run in turn, so that the latest response is kept. */
export function callAccount(method: string, path: string, data?: unknown): Promise<Account> {
  const request = Promise.allSettled([lastRequest]).then(async () => {
    const account = await api<Account>(method, `api/notifications${path}`, data);
    useAccount.setState({ data: account }, true);
    return account;
  });
  lastRequest = request;
  return request;
}

export const loadAccount = () => callAccount("GET", "").catch((error) => void useAccount.setState({ error }));

export const savePreferences = (change: Partial<Record<keyof Preferences, unknown>>) =>
  callAccount("POST", "/preferences", change);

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
