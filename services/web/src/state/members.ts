// The members of a channel. Only the screens that show them load them.

import { type Event, Kind, parseObject, tagsNamed } from "../relay/events";
import { api } from "../relay/http";
import type { User } from "../relay/schema";
import { me } from "../relay/session";
import { adjustMemberCount, loadMemberships, membershipIn } from "./channels";
import { refreshLists, type Source, useList } from "./lists";
import { loadProfiles, onNewcomer, profileOf } from "./people";
import { isNotice } from "./timeline";

/** In a larger channel, a change of members must not make every member ask the relay. */
const maxReloaded = 100;

const countChanges: Record<string, number> = {
  member_joined: 1,
  member_left: -1,
  member_removed: -1,
  members_changed: 0,
};

/** Lists owners, then admins, then the other members. Only a manager can get the deactivated ones. */
export const membersOf = (channel: string, { withDeactivated = false } = {}): Source<User> => ({
  id: `${withDeactivated ? "all " : ""}members of ${channel}`,
  load: async (query) => {
    const { users, next } = await api("GET /api/channels/{channel}/members", { path: { channel }, query });
    const items = users.filter(({ deactivated }) => withDeactivated || !deactivated);
    await loadProfiles(items);
    return { items, next };
  },
});

/** Returns at least the members whose name matches a text. */
export const useMembers = (channel: string | false, text = "") =>
  useList(channel !== false && membersOf(channel), text);

/** Reports whether the first page of members, which starts with the owners, has an owner besides the user. */
export const hasOtherOwner = (members: User[]) =>
  members.some(({ pubkey, role }) => role === "owner" && pubkey !== me());

async function isGuest(pubkey: string) {
  await loadProfiles([{ pubkey }]);
  return profileOf(pubkey).shown?.standing === "guest";
}

/**
 * Applies a live event of the open channel to its member count and the user's role. mayBeCounted is true if the
 * count in a page may include the event.
 */
export function receiveMembership(id: string, event: Event, mayBeCounted: boolean) {
  const membership = membershipIn(id);
  const reload = () => loadMemberships([id]).catch(console.warn);
  if (event.kind === Kind.SystemMessage) {
    const { type = "", target } = parseObject<Record<string, string>>(event.content);
    const change = countChanges[type];
    if (change === undefined) return;
    if (mayBeCounted || target === me() || (membership?.memberCount ?? 0) <= maxReloaded) void reload();
    else {
      adjustMemberCount(id, change);
      // The row of a notice looks its target up anyway.
      if (target && isNotice(event)) void isGuest(target).then((guest) => (guest ? reload() : undefined));
    }
    refreshLists();
  } else if (event.kind === Kind.PutUser) {
    void reload();
  } else if (event.kind === Kind.ChannelAdmins) {
    const role = tagsNamed(event, "p").find(([, key]) => key === me())?.[2];
    if (mayBeCounted || role !== membership?.role) void reload(); // the operator has appointed the user
  }
}

/** Spreads the requests of a channel's members, so that they are at most about 20 a second at any size. */
const delayPerMemberMs = 100;

/**
 * Reloads a membership after someone has joined the community or has a new role there. A channel announces
 * neither those who join it by default, nor a member who becomes a guest or ceases to be one. It returns a
 * function to stop.
 */
export function followNewcomers(id: string, isOpen: boolean) {
  let timer: number | undefined;
  const reload = () => {
    timer = undefined;
    loadMemberships([id]).catch(console.warn);
  };
  const stop = onNewcomer((guest) => {
    if (!isOpen && !guest && !membershipIn(id)?.hasGuests) return;
    timer ??= window.setTimeout(
      reload,
      Math.random() * delayPerMemberMs * (membershipIn(id)?.memberCount ?? 0),
    );
  });
  return () => {
    stop();
    clearTimeout(timer);
  };
}
