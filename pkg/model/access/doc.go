// Package access defines who can read and write what. Every service takes its rules from here.
//
// The rules are:
//
//   - An open community admits every key. A closed one admits its members and, if it allows agents,
//     the agents of members who are not guests. An archived one admits nobody.
//   - An anonymous reader is admitted only to a public community, and is never a member or a
//     recipient.
//   - A banned key is not admitted, and neither are its agents. Agents also share their owner's
//     timeout. The key's memberships and roles stay stored, and give it nothing. A ban without an
//     end removes them after 30 days. Only the key's [Rank] then remains.
//   - While an owner is outside a closed community, those of their agents that are members are
//     locked out.
//   - A key whose lease from company sign-in has ended is locked out until the next sign-in.
//   - A replaced key and an imported author's key are locked out. So are a replaced key's agents,
//     until the new key attests them.
//   - An admitted owner or admin of a community moderates it.
//   - An admitted key reads the channels that it is a member of. Unless it is a guest, it also
//     reads every open channel.
//   - A key with the channel role guest only reads that channel. In an announcement channel, it also
//     reacts. A non-member writes only what it could after joining. See [Seat].
//   - Outside channels, a guest reads only its own events, private events that are meant for it,
//     and the profiles of keys that share a channel with it.
//   - Restricted kinds are readable only by their audience (see pkg/nostr/kind).
//   - A deletion request has no more readers than its targets had, apart from its author.
//   - A NIP-62 vanish request hides the key's earlier events and the gift wraps sent to it.
//   - A file that was attached in a channel is readable only by its uploaders and by the readers of
//     an event that shares it.
//   - Hidden data is indistinguishable from nonexistent data.
//
// Each predicate has the same name in Go and in SQL. An x marks the states in which it is true:
//
//	State of the key                  HasBan Retired Barred Lapsed LockedOut Deactivated Admitted
//	Member, even with a timeout       .      .       .      .      .         .           x
//	Member whose lease has ended      .      .       .      x      x         .           .
//	Banned, member or not             x      .       x      .      x         x           .
//	Agent of a banned or replaced key .      .       x      .      x         x           .
//	Member whose owner is not one     .      .       x      .      x         x           .
//	Replaced key or imported author   .      x       x      .      x         x           .
//	Non-member of a closed community  .      .       .      .      .         x           .
//
// Use [Admitted] for a key's own access, and [ActiveRole] or [ActiveChannelRole] for the role that
// counts. A name with "Stored" ignores bans, expiry and removal.
//
// The rules have three forms, which the tests run against the same scenarios:
//
//   - Go, for callers that have already loaded the facts: the methods of [User] and [Seat], and [GuestReads].
//   - SQL about one key: functions such as [Admitted] and [SeesChannel].
//   - SQL about the keys of a connection: [ReaderCTE] and the fragments that use it, such as
//     [VisibleEvent]. Later statements of the same snapshot can use [ForResolved].
//
// The SQL forms are embedded in the caller's statement, so that permissions and data come from one
// snapshot. They depend on the views ingest.effective_members, ingest.effective_bans and
// ingest.effective_timeouts. The functions workflow.channel_role and workflow.community_role repeat
// them for the workflow service.
//
// The tests also disable one SQL clause at a time, and fail unless a result changes (ADR 69).
//
// Subqueries call a lookup function or end in OFFSET 0, so that each subquery remains an index
// lookup (ADR 124). The planner would otherwise turn some into joins that scan a whole community.
package access
