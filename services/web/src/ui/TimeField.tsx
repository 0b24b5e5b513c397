import { NativeSelect, TextInput } from "@mantine/core";
import { useState } from "react";
import { t } from "../i18n";
import { now } from "../relay/events";
import type { Fields } from "./actions";

/** Returns an hour of the day that is a number of days from today, in Unix seconds. */
export function dayAt(days: number, hour: number): number {
  const date = new Date(now() * 1000);
  date.setDate(date.getDate() + days);
  return date.setHours(hour, 0, 0, 0) / 1000;
}

/** Returns the number of days until the next Monday, from 1 to 7. */
export const daysToMonday = () => 7 - ((new Date(now() * 1000).getDay() + 6) % 7);

/** The labels of times in Unix seconds. 0 stands for no time. */
type Choices = Record<string, number>;

/** Form fields for a future time, which readTime reads. The first choice is the default. */
export function TimeField({ label, choices }: { label: string; choices: Choices }) {
  const custom = t("At another time…");
  const [choice, setChoice] = useState(Object.keys(choices)[0] ?? custom);
  return (
    <>
      <NativeSelect
        data-autofocus
        label={label}
        data={[...Object.keys(choices), custom]}
        value={choice}
        onChange={({ target }) => setChoice(target.value)}
      />
      {choice === custom ? (
        <TextInput name="date" type="datetime-local" label={t("Date and time")} required />
      ) : (
        <input name="time" type="hidden" value={choices[choice]} />
      )}
    </>
  );
}

/** Returns the value of a TimeField in Unix seconds, or 0. It throws unless that is within maxDays. */
export function readTime(field: Fields, maxDays = 365): number {
  const time = field("date") ? Math.floor(Date.parse(field("date")) / 1000) : Number(field("time"));
  if (time === 0 || (time > now() && time < now() + maxDays * 86_400)) return time;
  if (maxDays === 365) throw new Error(t("Choose a time within the next year."));
  throw new Error(t("Choose a time within the next {count, number} days.", { count: maxDays }));
}
