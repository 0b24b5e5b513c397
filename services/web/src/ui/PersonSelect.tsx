import { MultiSelect, Select, type SelectProps } from "@mantine/core";
import { type KeyboardEvent, useState } from "react";
import { t } from "../i18n";
import type { User } from "../relay/schema";
import { me } from "../relay/session";
import type { Source } from "../state/lists";
import { tellApart } from "../state/namesakes";
import { everybody, markedName, type Profile, useProfiles, useUsers } from "../state/people";
import { matchNames } from "../text/match";

const maxOptions = 20;

/** Returns the options of a field that searches for people. Those who are picked stay among them. */
function usePersonOptions(source: Source<User>, search: string, picked: string[], exclude: string[]) {
  const found = useUsers(source, search).data ?? [];
  const others = useProfiles(picked.filter((key) => !found.some(({ pubkey }) => pubkey === key)));
  const people = tellApart([...found, ...others]);
  const option = (profile: Profile) => ({ value: profile.pubkey, label: markedName(profile) });
  const matches = matchNames(people, search)
    .filter(({ pubkey }) => !exclude.includes(pubkey) && !picked.includes(pubkey))
    .slice(0, maxOptions);
  return [...matches, ...people.filter(({ pubkey }) => picked.includes(pubkey))].map(option);
}

/** Makes Enter pick the only match. While there are several or none, Enter must not submit the form without it. */
function pickOnEnter(event: KeyboardEvent<HTMLInputElement>) {
  const input = event.currentTarget;
  const list = document.getElementById(input.getAttribute("aria-controls") ?? "");
  if (event.key !== "Enter" || !input.value || !list || list.querySelector("[data-combobox-selected]"))
    return;
  event.preventDefault();
  const options = list.querySelectorAll<HTMLElement>("[role=option]");
  if (options.length === 1) options[0]?.click();
}

interface Props extends Omit<SelectProps, "data" | "onChange"> {
  source?: Source<User>;
  exclude?: string[];
  onChange?(pubkey: string): void;
}

/** A field that finds one person by name. Its value is a public key. */
export function PersonSelect({ source = everybody, exclude = [], onChange, ...props }: Props) {
  const [search, setSearch] = useState("");
  const [picked, setPicked] = useState(props.defaultValue ?? "");
  return (
    <Select
      placeholder={t("Search by name")}
      nothingFoundMessage={t("No matches")}
      data={usePersonOptions(source, search, picked ? [picked] : [], exclude)}
      filter={({ options }) => options}
      onSearchChange={setSearch}
      onChange={(pubkey) => {
        setPicked(pubkey ?? "");
        onChange?.(pubkey ?? "");
      }}
      onKeyDown={pickOnEnter}
      searchable
      {...props}
    />
  );
}

interface PeopleProps {
  source?: Source<User>;
  exclude?: string[];
  initial?: string[];
}

/** A form field named "people" whose value is a comma-separated list of public keys. */
export function PeopleField({ source = everybody, exclude = [me()], initial = [] }: PeopleProps) {
  const [open, setOpen] = useState(false); // closed after each pick, because it covers the submit button
  const [search, setSearch] = useState("");
  const [picked, setPicked] = useState(initial);
  const options = usePersonOptions(source, search, picked, exclude);
  return (
    <MultiSelect
      name="people"
      label={t("People")}
      placeholder={t("Search by name")}
      nothingFoundMessage={t("No matches")}
      data={options}
      value={picked}
      filter={({ options }) => options}
      onSearchChange={setSearch}
      dropdownOpened={open}
      onDropdownOpen={() => setOpen(true)}
      onDropdownClose={() => setOpen(false)}
      onChange={(keys) => {
        setPicked(keys);
        setOpen(false);
      }}
      onKeyDown={pickOnEnter}
      searchable
      hidePickedOptions
      data-autofocus
    />
  );
}
