package policy

import (
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// State is the database state needed to authorize one batch. It holds only the keys that the
// batch's events refer to.
type State struct {
	// Epoch is the postgres.Epoch under which the ACL versions were read.
	Epoch int64
	// ReadAt is the database time just after the state was read, in Unix microseconds. It is set only
	// for ephemeral events.
	ReadAt int64
	// Communities omits communities that do not exist.
	Communities map[tenant.ID]Community
	// Channels omits channels that do not exist.
	Channels map[ChannelKey]Channel
	// Hosts maps the known hosts in vanish requests and attachments to their communities.
	Hosts map[string]tenant.ID
	// DisallowedKinds holds the kinds that a community's allow-list excludes.
	DisallowedKinds map[KindKey]bool
	// LockedOut holds the users for whom access.LockedOut is true.
	LockedOut map[MemberKey]bool
	// Lapsed holds the users in LockedOut whose only obstacle is a lease that has ended.
	Lapsed map[MemberKey]bool
	// Retired holds the replaced keys and imported authors, which are also in LockedOut.
	Retired map[MemberKey]bool
	// TimedOut maps users to the end of their own or their owner's timeout, in Unix seconds.
	TimedOut map[MemberKey]int64
	// Members holds the writers with access to a closed community, directly or through their owner.
	Members map[MemberKey]bool
	// Guests holds the writers who have the guest role.
	Guests map[MemberKey]bool
	// Owners maps agents to their attested owners (NIP-OA).
	Owners map[MemberKey]nostr.PubKey
	// ChannelRoles holds the roles of the writers who are members of their event's channel.
	ChannelRoles map[ChannelMemberKey]string
	// Deleted holds the events that a tombstone covers.
	Deleted map[EventKey]bool
	// BannedEvents holds the events that a moderator has banned.
	BannedEvents map[EventKey]bool
	// Vanished holds the events that a vanish request covers.
	Vanished map[EventKey]bool
	// Stored holds the events that are already stored, and the commands that were already executed.
	Stored map[EventKey]bool
	// Superseded holds the addressable commands that lose to a stored version.
	Superseded map[EventKey]bool
	// Targets holds the stored targets, except expired and vanished ones.
	Targets map[EventKey]Target
	// Subjects holds the stored subjects. It omits those with restricted readers.
	Subjects map[SubjectKey]StoredSubject
	// Orphaned maps a reply's parent that is gone, but whose thread still has replies, to the
	// thread's channel. It is separate from Targets because only a reply may refer to such an event.
	Orphaned map[EventKey]string
	// Relations maps an event to its author's relation to its target.
	Relations map[EventKey]Relation
	// Referenced holds the previous-tag references that match an event in their channel.
	Referenced map[ReferenceKey]bool
	// RootNamed holds the replies whose root also appears in an e tag of their parent.
	RootNamed map[EventKey]bool
	// Blobs holds the stored blobs that the events mention.
	Blobs map[BlobKey]Blob
	// EditedAttachments maps an edit with attachments to the imeta tags of its message.
	EditedAttachments map[EventKey][]nostr.Tag
	// AnyAttachments holds the communities that do not validate attachments.
	AnyAttachments map[tenant.ID]bool
}

// Community holds the community settings that affect authorization.
type Community struct {
	// Closed restricts writing to members.
	Closed bool
	// Public accepts events regardless of their sender and age; see ValidatedEvent.CheckStrict.
	Public bool
	// MinPow is the minimum proof-of-work difficulty in bits (NIP-13).
	MinPow int
	// RegistryOnly rejects kinds that package kind does not list.
	RegistryOnly bool
	// ForbidsVanishing rejects requests to vanish (NIP-62).
	ForbidsVanishing bool
	// Full is true while the community has reached its event-size quota.
	Full bool
	// Archived makes the community indistinguishable from one that does not exist.
	Archived bool
	// Deleting is true while an archived community is being purged.
	Deleting   bool
	ACLVersion uint64
	// Version is the version of the community's head row when this was read.
	Version int64
	// Salt keys the community's tag index.
	Salt commitlog.Salt
}

// Channel holds the channel settings that affect authorization.
type Channel struct {
	// ID is the database key.
	ID int64
	// Private restricts access to members.
	Private bool
	// Restricted allows only members to write (NIP-29).
	Restricted bool
	// Announcement makes those who join guests.
	Announcement bool
	// Archived allows only the writes that remove content or access.
	Archived bool
	// PreviousRequired requires messages to reference earlier events (NIP-29).
	PreviousRequired bool
	// System is true for a system channel (NIP-CL).
	System bool
	// MaybeHidden is true for a conversation, unless it is known that no participant has hidden it.
	MaybeHidden bool
	ACLVersion  uint64
}

// ChannelKey identifies a channel.
type ChannelKey struct {
	Community tenant.ID
	H         string
}

// MemberKey identifies a member of a community.
type MemberKey struct {
	Community tenant.ID
	PubKey    nostr.PubKey
}

// KindKey identifies a kind in a community.
type KindKey struct {
	Community tenant.ID
	Kind      nostr.Kind
}

// ChannelMemberKey identifies a member of a channel.
type ChannelMemberKey struct {
	ChannelKey
	PubKey nostr.PubKey
}

// EventKey identifies an event.
type EventKey struct {
	Community tenant.ID
	ID        nostr.ID
}

// Key identifies the event.
func (ve *ValidatedEvent) Key() EventKey { return EventKey{ve.Community, ve.Event.ID} }

// ChannelKey identifies the event's channel.
func (ve *ValidatedEvent) ChannelKey() ChannelKey { return ChannelKey{ve.Community, ve.Channel} }

// Authorize makes the decisions that depend on st. Hidden objects get the same verdict as missing
// ones, and visibility is checked before anything that could reveal more.
func Authorize(ve *ValidatedEvent, st *State) Verdict {
	v := authorizeAccess(ve, st)
	if v.Accepted() && st.Communities[ve.Community].Full && !allowedWhenFull(ve, st) {
		return StorageFull
	}
	return v
}

func authorizeAccess(ve *ValidatedEvent, st *State) Verdict {
	community, ok := st.Communities[ve.Community]
	if ok && !community.Deleting && ve.Import != nil {
		return authorizeImport(ve, st, community)
	}
	if !ok || community.Archived {
		return NotMember
	}
	if v := authorizeStrict(ve, st, community); !v.Accepted() {
		return v
	}
	switch {
	case ve.RelaySigned && ve.OnBehalfOf.IsZero():
		return authorizeRelay(ve, st)
	case st.Retired[MemberKey{ve.Community, ve.Event.PubKey}]: // a thief must not erase the person's history
		return Banned
	case ve.Vanish != nil:
		return authorizeVanish(ve, st)
	case ve.Command != nil:
		return authorizeCommand(ve, st, community)
	case st.locksOut(ve):
		return Banned
	case ve.Event.Kind != nostr.KindReport && st.timedOutUntil(ve) > 0: // timed-out users can still file reports
		return TimedOut(st.timedOutUntil(ve))
	case !st.admits(ve, community):
		return NotMember
	case ve.Channel == "" && st.byGuest(ve) && !access.GuestWrites(ve.Event.Kind):
		return NotForGuests
	}
	if v := authorizeKind(ve, st, community); !v.Accepted() {
		return v
	}
	if v := authorizeChannel(ve, st); !v.Accepted() {
		return hideChannel(ve, v)
	}
	if v := authorizeTargets(ve, st); !v.Accepted() {
		return v
	}
	if v := authorizeAttachments(ve, st); !v.Accepted() {
		return v
	}
	if ve.AgentLink != nil {
		if v := ve.authorizeAgentLink(st); !v.Accepted() {
			return v
		}
	}
	return checkNotRemoved(ve, st)
}

// user returns the facts about a writer.
func (st *State) user(community tenant.ID, key nostr.PubKey) access.User {
	member := MemberKey{community, key}
	user := access.User{Member: st.Members[member], LockedOut: st.LockedOut[member]}
	if st.Guests[member] {
		user.Role = access.RoleGuest
	}
	return user
}

// admits reports whether one of ve's writers has access to the community.
func (st *State) admits(ve *ValidatedEvent, community Community) bool {
	settings := access.Community{Active: !community.Archived, Closed: community.Closed}
	writers := ve.Writers()
	if len(writers) == 0 { // a gift wrap from an unauthenticated connection
		return access.User{}.Admitted(settings)
	}
	return slices.ContainsFunc(writers, func(p nostr.PubKey) bool { return st.user(ve.Community, p).Admitted(settings) })
}

// byGuest reports whether ve's actor is a guest.
func (st *State) byGuest(ve *ValidatedEvent) bool {
	return st.Guests[MemberKey{ve.Community, ve.Actor()}]
}

// timedOutUntil returns the latest timeout expiration among ve's parties, or 0.
func (st *State) timedOutUntil(ve *ValidatedEvent) int64 {
	var until int64
	for _, p := range ve.Parties() {
		until = max(until, st.TimedOut[MemberKey{ve.Community, p}])
	}
	return until
}

// authorizeKind applies the community's kind and proof-of-work settings.
func authorizeKind(ve *ValidatedEvent, st *State, community Community) Verdict {
	switch {
	case community.RegistryOnly && !kind.Of(ve.Event.Kind).Known:
		return UnknownKind
	case st.DisallowedKinds[KindKey{ve.Community, ve.Event.Kind}]:
		return Restricted(fmt.Sprintf("kind %d is not accepted here", ve.Event.Kind)).WithCode(errcode.KindNotAccepted)
	case ve.RelaySigned:
		return Verdict{}
	}
	return checkProofOfWork(ve.Event, community.MinPow)
}

// checkNotRemoved rejects events covered by a deletion, an event ban or a vanish request.
func checkNotRemoved(ve *ValidatedEvent, st *State) Verdict {
	switch {
	case st.Deleted[ve.Key()]:
		return Deleted
	case st.BannedEvents[ve.Key()]:
		return BannedEvent
	case st.Vanished[ve.Key()]:
		return Vanished
	}
	return Verdict{}
}

// authorizeVanish ignores user bans, membership and proof of work, because NIP-62 requires honoring
// a request from any user. Only the community's policy overrides that.
func authorizeVanish(ve *ValidatedEvent, st *State) Verdict {
	switch {
	case !ve.Vanish.All && !slices.ContainsFunc(ve.Vanish.Hosts, func(h string) bool {
		return st.resolvesTo(h, ve.Community)
	}):
		return WrongRelay
	case st.Communities[ve.Community].ForbidsVanishing && !st.Stored[ve.Key()]:
		return Restricted("this community keeps its records, and does not allow requests to vanish").
			WithCode(errcode.RecordsKept)
	case st.BannedEvents[ve.Key()]:
		return BannedEvent
	}
	return Verdict{}
}

// resolvesTo reports whether host resolves to community, using the same precedence as connections.
func (st *State) resolvesTo(host string, community tenant.ID) bool {
	for _, h := range tenant.Candidates(host) {
		if id, ok := st.Hosts[h]; ok {
			return id == community
		}
	}
	return false
}

// checkProofOfWork checks both the actual and the committed difficulty, so a lucky ID mined for a
// lower target is rejected (NIP-13).
func checkProofOfWork(ev *nostr.Event, required int) Verdict {
	if required == 0 {
		return Verdict{}
	}
	if found := ev.ID.LeadingZeroBits(); found < required {
		return reject(fault.Pow, fmt.Sprintf("difficulty %d is less than %d", found, required))
	}
	if target, ok := ev.CommittedDifficulty(); ok && target < required {
		return reject(fault.Pow, fmt.Sprintf("committed difficulty %d is less than %d", target, required))
	}
	return Verdict{}
}

func authorizeChannel(ve *ValidatedEvent, st *State) Verdict {
	if ve.Channel == "" {
		return Verdict{}
	}
	switch visible := st.SeesChannel(ve); {
	case !visible && ve.Deletion != nil: // package events rejects it unless it finds a target in the channel
		return Verdict{}
	case !visible:
		return NotChannelMember
	case ve.Deletion != nil: // also in archived channels, and by former members
	case st.Channels[ve.ChannelKey()].Archived:
		return ChannelArchived
	case st.Channels[ve.ChannelKey()].Restricted && !isChannelMember(ve, st):
		return NotChannelMember
	case st.IsReadOnly(ve):
		return ReadOnly
	}
	return checkPreviousTags(ve, st)
}

// IsReadOnly reports whether none of ve's writers may write its kind in its channel.
func (st *State) IsReadOnly(ve *ValidatedEvent) bool {
	ch := st.Channels[ve.ChannelKey()]
	return !slices.ContainsFunc(ve.Writers(), func(p nostr.PubKey) bool {
		seat := access.Seat{
			Role: st.ChannelRoles[ChannelMemberKey{ve.ChannelKey(), p}], Restricted: ch.Restricted,
			Announcement: ch.Announcement,
		}
		return seat.Posts() || ve.Event.Kind == nostr.KindReaction && seat.Reacts()
	})
}

// SeesChannel reports whether ve's channel exists and is visible to its writers.
func (st *State) SeesChannel(ve *ValidatedEvent) bool {
	ch, exists := st.Channels[ve.ChannelKey()]
	member := !ve.Forwarded && isChannelMember(ve, st)
	return exists && st.user(ve.Community, ve.Actor()).Sees(access.Channel{Private: ch.Private, Member: member})
}

func isChannelMember(ve *ValidatedEvent, st *State) bool {
	return slices.ContainsFunc(ve.Writers(), func(p nostr.PubKey) bool {
		return st.ChannelRoles[ChannelMemberKey{ve.ChannelKey(), p}] != ""
	})
}

// locksOut reports whether any party to the event is locked out.
func (st *State) locksOut(ve *ValidatedEvent) bool {
	return slices.ContainsFunc(ve.Parties(), func(p nostr.PubKey) bool { return st.LockedOut[MemberKey{ve.Community, p}] })
}
