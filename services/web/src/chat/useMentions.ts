import { useEffect, useState } from "react";
import { me } from "../relay/session";
import { type Channel, visibleChannels } from "../state/channels";
import { groupBy } from "../state/groupBy";
import { groupTag, refreshGroups, useGroups } from "../state/groups";
import { type Reader, readLeading, type Source, useReader } from "../state/lists";
import { membersOf } from "../state/members";
import { keySuffix, nameKey, qualifiedName } from "../state/namesakes";
import { everybody, type Profile, profileOf, useProfiles } from "../state/people";
import { joinsSign } from "../state/words";
import { findReferences, longestFirst, type Reference, type Syntax } from "../ui/markup";
import type { Target } from "./completion";
import type { Draft } from "./useDraft";

/** The values of a mention tag, which notifies the whole channel. */
export const groups = ["channel", "here"];

/** How long a message waits for the names in it before it is sent without them. */
const lookupTimeoutMs = 5000;
/** The number of names in one message that are searched for, if they are not in the first page. */
const maxSearches = 20;

/** Returns the text that mentions a user whose name is not unique. */
export const qualifiedMention = (profile: Profile) => `@${qualifiedName(profile)}`;

function peopleTargets(people: Profile[], reserved: string[], members: Set<string>): Target[] {
  const byName = groupBy(people, ({ name }) => nameKey(name));
  return [...byName].flatMap(([key, namesakes]) =>
    namesakes.flatMap((profile): Target[] => {
      const { name: shown, pubkey: person } = profile;
      const member = members.has(person);
      if (namesakes.length === 1 && !reserved.includes(key))
        return [{ name: shown, person, member, source: `@${shown}` }];
      const name = profile.shown?.name ?? shown; // the hint has the mark of a borrowed name
      return [
        {
          name,
          person,
          member,
          source: qualifiedMention(profile),
          hint: [keySuffix(person), profile.about?.slice(0, 24)].filter(Boolean).join(" · "),
        },
        { name, source: `@${name}` },
      ];
    }),
  );
}

const afterAtSign = new RegExp(String.raw`[@＠](?<!${joinsSign}.)([^\p{Cc}@＠]{0,60})`, "gu");
const afterHashSign = new RegExp(String.raw`[#＃](?<!${joinsSign}.)(?![\s#＃])([^\p{Cc}#＃]{0,60})`, "gu");

/** Returns the distinct texts that follow a pattern's matches. They may go on after the name. */
const fragments = (text: string, pattern: RegExp) =>
  [...new Set([...text.matchAll(pattern)].map((match) => match[1] ?? ""))].slice(-maxSearches);

/** Finds at least the people and channels that the texts after @ and # can refer to. */
async function lookUpNames(read: Reader, channel: Channel, names: string[], links: string[]) {
  const find = async <T>(source: Source<T>, texts: string[]) =>
    (await Promise.all(texts.map((text) => readLeading(read, source, text)))).flat();
  const [users, members, channels] = await Promise.all([
    find(everybody, names),
    find(membersOf(channel.id), names),
    find(visibleChannels, links),
  ]);
  return {
    people: [...new Set([...users, ...members].map(({ pubkey }) => pubkey))],
    members: new Set(members.map(({ pubkey }) => pubkey)),
    channels: [...new Map(channels.map((found) => [found.id, found])).values()],
  };
}

type Names = Awaited<ReturnType<typeof lookUpNames>>;

function tagOf({ person, channel, group, handle, source }: Partial<Target>): string[][] {
  if (person) return [["p", person]];
  if (channel) return [["channel", channel, source?.slice(1) ?? ""]];
  if (handle) return [[groupTag, handle]];
  return group ? [["mention", group]] : [];
}

const isBound = (reference: Reference) => tagOf(reference).length > 0;

/** Returns the mentioned people and agents who are known not to be in the channel. */
function outsidersOf(references: Reference[], names?: Names): string[] {
  const isOutside = (key: string) => key !== me() && names?.people.includes(key) && !names.members.has(key);
  return [...new Set(references.flatMap(({ person }) => person ?? []))].filter(isOutside);
}

/**
 * Resolves the mentions and channel links in a draft. Text that was picked from the suggestions keeps
 * its key. Text that was typed counts only if it is the whole name of exactly one person.
 */
export function useMentions(channel: Channel, { text, picked }: Draft, syntax: Syntax) {
  const names = fragments(text, afterAtSign);
  const links = fragments(text, afterHashSign);
  const hasAtSign = names.length > 0;
  const lookUp = (read: Reader) => lookUpNames(read, channel, names, links);
  const key = names.length + links.length > 0 && JSON.stringify([channel.id, names, links]);
  const { data: known, read } = useReader(key, lookUp);
  const userGroups = useGroups((state) => state.groups);
  useEffect(() => {
    if (hasAtSign) refreshGroups();
  }, [hasAtSign]);
  const resolve = (people: Profile[], { members = new Set(), channels = [] }: Partial<Names> = {}) => {
    const targets: Target[] = [
      ...(channel.type === "direct" ? [] : groups.map((name) => ({ name, group: name, source: `@${name}` }))),
      ...userGroups.map(({ handle, name }) => ({ name: handle, handle, source: `@${handle}`, hint: name })),
      ...peopleTargets(people, [...groups, ...userGroups.map(({ handle }) => handle)], members),
      ...channels
        .filter(({ archived }) => !archived)
        .map(({ id, name }) => ({ name, channel: id, source: `#${name}` })),
    ];
    const references = [...picked.toSorted(longestFirst), ...targets.toSorted(longestFirst)];
    return { targets, found: findReferences(text, references, syntax) };
  };
  const { targets, found } = resolve(useProfiles(known?.people ?? []), known);
  const warnings = found
    .filter((reference) => !isBound(reference))
    .map(
      ({ source }) => `Several people are named ${source.slice(1)}. Pick one from the list to mention them.`,
    );
  // A message can be sent before its warning appears, so the warning stays until the next one is begun.
  const [missed, setMissed] = useState<string[]>([]);
  const outsiders = text ? outsidersOf(found, known) : missed;
  const onAdded = (pubkey: string) => setMissed((keys) => keys.filter((key) => key !== pubkey));

  /** Returns the tags of the message. Pasted text can be sent before its names have been looked up. */
  const loadTags = async () => {
    const timeout = () => new Promise<undefined>((done) => setTimeout(done, lookupTimeoutMs));
    const latest = key ? await Promise.race([lookUp(read).catch(() => undefined), timeout()]) : undefined;
    const result = latest ?? known;
    const references = resolve(result?.people.map(profileOf) ?? [], result).found;
    setMissed(outsidersOf(references, result));
    const tags = references.flatMap(tagOf);
    return [...new Map(tags.map((tag) => [tag.join(), tag])).values()];
  };
  return { targets, warnings, outsiders, onAdded, loadTags, found: found.filter(isBound) };
}

export type Mentions = ReturnType<typeof useMentions>;
