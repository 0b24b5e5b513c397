import { npubEncode } from "nostr-tools/nip19";
import { useMemo } from "react";
import { type Channel, useAllChannels, useChannels } from "../state/channels";
import { type Profile, usePeople, useProfiles } from "../state/people";
import { findReferences, longestFirst, type Reference } from "../ui/markup";
import type { Draft } from "./useDraft";

/** The values of a mention tag, which notifies the whole channel. */
export const groups = ["channel", "here"];

/** Returns the end of a user's public key, which tells people with the same name apart. */
export const keySuffix = (pubkey: string) => npubEncode(pubkey).slice(-6);

/** Returns the text that mentions a user whose name is not unique. */
export const qualifiedMention = ({ name, pubkey }: Profile) => `@${name} (${keySuffix(pubkey)})`;

/** Something that the user can refer to. A reference without a target is an ambiguous name. */
export interface Target extends Reference {
  name: string;
  group?: string;
}

function peopleTargets(people: Profile[]): Target[] {
  const byName = Map.groupBy(people, ({ name }) => name.normalize("NFKC").toLowerCase());
  return [...byName].flatMap(([key, namesakes]) =>
    namesakes.flatMap((profile) => {
      const { name, pubkey: person } = profile;
      if (namesakes.length === 1 && !groups.includes(key)) return [{ name, person, source: `@${name}` }];
      return [
        { name, person, source: qualifiedMention(profile) },
        { name, source: `@${name}` },
      ];
    }),
  );
}

/**
 * Returns the members of the community and of the user's channels, which adds guests and agents.
 * Other known profiles are left out, because they outlast a removal or a ban.
 */
function useMembers(channel: Channel, enabled: boolean): Profile[] {
  const roles = usePeople((people) => people.roles);
  const joined = useChannels().data;
  const keys = useMemo(() => {
    if (!enabled) return [];
    const members = [channel, ...(joined ?? [])]
      .filter(({ type }) => type !== "direct")
      .map((c) => c.members);
    return [...new Set([...channel.peers, ...[...members, roles].flatMap(Object.keys)])];
  }, [enabled, channel, joined, roles]);
  return useProfiles(keys);
}

function tagOf({ person, channel, group, source }: Partial<Target>): string[][] {
  if (person) return [["p", person]];
  if (channel) return [["channel", channel, source?.slice(1) ?? ""]];
  return group ? [["mention", group]] : [];
}

/**
 * Resolves the mentions and channel links in a draft. Text that was picked from the suggestions keeps
 * its key. Text that was typed counts only if it is the whole name of exactly one person.
 */
export function useMentions(channel: Channel, { text, picked }: Draft) {
  const people = useMembers(channel, text.includes("@"));
  const channels = useAllChannels(/(^|[\s(])#(?![\s#])/.test(text)).data ?? [];
  const targets: Target[] = [
    ...(channel.type === "direct" ? [] : groups.map((name) => ({ name, group: name, source: `@${name}` }))),
    ...peopleTargets(people),
    ...channels
      .filter(({ type, archived }) => type !== "direct" && !archived)
      .map(({ id, name }) => ({ name, channel: id, source: `#${name}` })),
  ];
  const references = [...picked.toSorted(longestFirst), ...targets.toSorted(longestFirst)];
  const found: Partial<Target>[] = findReferences(text, references);
  const canRead = (pubkey: string) => channel.type === "open" || pubkey in channel.members;
  const warnings = found.flatMap((target) => {
    const name = target.source?.slice(1);
    if (target.person && !canRead(target.person))
      return `${name} is not in this conversation and will not see this.`;
    return tagOf(target).length > 0
      ? []
      : `Several people are named ${name}. Pick one from the list to mention them.`;
  });
  const tags = [...new Map(found.flatMap(tagOf).map((tag) => [tag.join(), tag])).values()];
  return {
    targets,
    tags,
    warnings,
    found: found.filter((target) => tagOf(target).length > 0) as Reference[],
  };
}

export type Mentions = ReturnType<typeof useMentions>;
