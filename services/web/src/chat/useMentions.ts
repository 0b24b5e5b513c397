import { useEffect, useMemo } from "react";
import { type Channel, useAllChannels, useChannels } from "../state/channels";
import { groupTag, refreshGroups, useGroups } from "../state/groups";
import { keySuffix, nameKey, qualifiedName } from "../state/namesakes";
import { loadProfiles, type Profile, usePeople, useProfiles } from "../state/people";
import { findReferences, longestFirst, type Reference, type Syntax } from "../ui/markup";
import type { Draft } from "./useDraft";

/** The values of a mention tag, which notifies the whole channel. */
export const groups = ["channel", "here"];

/** How long a message waits for the members' names before it is sent without them. */
const profileTimeoutMs = 3000;

/** Returns the text that mentions a user whose name is not unique. */
export const qualifiedMention = (profile: Profile) => `@${qualifiedName(profile)}`;

/** Something that the user can refer to. A reference without a target is an ambiguous name. */
export interface Target extends Reference {
  name: string;
  group?: string;
  /** The handle of a group of people. */
  handle?: string;
  /** Tells people with the same name apart, or describes a group of people. */
  hint?: string;
}

function peopleTargets(people: Profile[], reserved: string[]): Target[] {
  const byName = Map.groupBy(people, ({ name }) => nameKey(name));
  return [...byName].flatMap(([key, namesakes]) =>
    namesakes.flatMap((profile): Target[] => {
      const { name: shown, pubkey: person } = profile;
      if (namesakes.length === 1 && !reserved.includes(key))
        return [{ name: shown, person, source: `@${shown}` }];
      const name = profile.shown?.name ?? shown; // the hint has the mark of a borrowed name
      return [
        {
          name,
          person,
          source: qualifiedMention(profile),
          hint: [keySuffix(person), profile.about?.slice(0, 24)].filter(Boolean).join(" · "),
        },
        { name, source: `@${name}` },
      ];
    }),
  );
}

/**
 * Returns the members of the community and of the user's channels, which adds guests and agents.
 * Other known profiles are left out, because they outlast a removal or a ban.
 */
function useMembers(channel: Channel, enabled: boolean): string[] {
  const roles = usePeople((people) => people.roles);
  const joined = useChannels().data;
  return useMemo(() => {
    if (!enabled) return [];
    const members = [channel, ...(joined ?? [])]
      .filter(({ type }) => type !== "direct")
      .map((c) => c.members);
    return [...new Set([...channel.peers, ...[...members, roles].flatMap(Object.keys)])];
  }, [enabled, channel, joined, roles]);
}

function tagOf({ person, channel, group, handle, source }: Partial<Target>): string[][] {
  if (person) return [["p", person]];
  if (channel) return [["channel", channel, source?.slice(1) ?? ""]];
  if (handle) return [[groupTag, handle]];
  return group ? [["mention", group]] : [];
}

const isBound = (reference: Reference) => tagOf(reference).length > 0;

/**
 * Resolves the mentions and channel links in a draft. Text that was picked from the suggestions keeps
 * its key. Text that was typed counts only if it is the whole name of exactly one person.
 */
export function useMentions(channel: Channel, { text, picked }: Draft, syntax: Syntax) {
  const hasAtSign = /(?<![A-Za-z0-9])@/.test(text);
  const members = useMembers(channel, hasAtSign);
  const userGroups = useGroups((state) => state.groups);
  useEffect(() => {
    if (hasAtSign) refreshGroups();
  }, [hasAtSign]);
  const channels = useAllChannels(/(^|[\s(])#(?![\s#])/.test(text)).data ?? [];
  const resolve = (people: Profile[]) => {
    const targets: Target[] = [
      ...(channel.type === "direct" ? [] : groups.map((name) => ({ name, group: name, source: `@${name}` }))),
      ...userGroups.map(({ handle, name }) => ({ name: handle, handle, source: `@${handle}`, hint: name })),
      ...peopleTargets(people, [...groups, ...userGroups.map(({ handle }) => handle)]),
      ...channels
        .filter(({ type, archived }) => type !== "direct" && !archived)
        .map(({ id, name }) => ({ name, channel: id, source: `#${name}` })),
    ];
    const references = [...picked.toSorted(longestFirst), ...targets.toSorted(longestFirst)];
    return { targets, found: findReferences(text, references, syntax) };
  };
  const { targets, found } = resolve(useProfiles(members));
  const canRead = (pubkey: string) => channel.type === "open" || pubkey in channel.members;
  const warnings = found.flatMap((reference) => {
    const name = reference.source.slice(1);
    if (!isBound(reference))
      return `Several people are named ${name}. Pick one from the list to mention them.`;
    if (!reference.person || canRead(reference.person)) return [];
    return `${name} is not in this conversation and will not see this.`;
  });

  /** Returns the tags of the message. Pasted text can be sent before the members' names have loaded. */
  const loadTags = async () => {
    const people = members.length > 0 ? await loadProfiles(members, profileTimeoutMs) : [];
    const tags = resolve(people).found.flatMap(tagOf);
    return [...new Map(tags.map((tag) => [tag.join(), tag])).values()];
  };
  return { targets, warnings, loadTags, found: found.filter(isBound) };
}

export type Mentions = ReturnType<typeof useMentions>;
