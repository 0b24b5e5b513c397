package channel

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type importChannelArgs struct {
	Community    tenant.ID
	H            string
	Type         Type
	Participants []byte
	Origin       []byte
	// Creator and CreatedAt are nil if the source does not have them.
	Creator   []byte
	CreatedAt *time.Time
}

// sqlImportChannel inserts nothing if the participants already have a conversation. The fraction of a second gives a
// channel that is imported again another access.Fingerprint.
var sqlImportChannel = stmt.Exec[importChannelArgs](`
INSERT INTO ingest.channels (community_id, h, type, participants, created_by, source_creator, created_at)
VALUES (@community, @h, @type, @participants, @origin, @creator,
    least(@created_at::timestamptz + (now() - date_trunc('second', now())), now()))
ON CONFLICT DO NOTHING`)

var sqlHasOtherMembers = stmt.Query3[tenant.ID, int64, [][]byte, bool](`
SELECT EXISTS (SELECT FROM ingest.channel_members
    WHERE community_id = $1 AND channel_id = $2 AND array_position($3::bytea[], pubkey) IS NULL)`,
	stmt.Uses("channel_members_pkey"))

// InTrash rejects an import into a deleted channel.
var InTrash = policy.Restricted(`the channel was deleted here; see "apiary community trash"`)

// Source is a channel as another relay's state events describe it.
type Source struct {
	spec      Spec
	h         string
	archived  bool
	signer    nostr.PubKey
	creator   []byte
	createdAt *time.Time
	members   map[nostr.PubKey]Role
	// guestsPost is true if the source has no join_role. Neither Buzz nor Apiary had read-only guests before that.
	guestsPost bool
}

// ParseState parses a kind 39000 event followed by the channel's admin, member and pin lists. It
// skips the pin list; see ImportPins.
func ParseState(state []*nostr.Event) (*Source, policy.Verdict) {
	if len(state) == 0 || state[0].Kind != nostr.KindChannelMetadata || !nostr.ValidChannelID(state[0].DTag()) {
		return nil, policy.Invalid("missing metadata or invalid channel ID")
	}
	tags := state[0].Tags
	isUnparsed := func(t nostr.Tag) bool {
		return t.Key() == "name" && t.Value() == "" || t.Key() == "previous_required" || t.Key() == "t"
	}
	fields, v := parseFields(slices.DeleteFunc(slices.Clone(tags), isUnparsed))
	if !v.Accepted() {
		return nil, v
	}
	s := &Source{h: state[0].DTag(), signer: state[0].PubKey, members: map[nostr.PubKey]Role{}}
	s.spec = Spec{Type: Stream, PreviousRequired: tags.Count("previous_required") > 0}
	if t, _ := tags.First("t"); slices.Contains(types, Type(t)) {
		s.spec.Type = Type(t)
	}
	if tags.Count("P") > 0 { // on a relay without NIP-CL, t tags are hashtags
		if v := fields.parseLabels(tags); !v.Accepted() {
			return nil, v
		}
	}
	s.parseCreation(tags)
	fields.apply(&s.spec)
	s.guestsPost = fields.Announcement == nil
	set(&s.archived, fields.Archived)
	if s.spec.Announcement && !s.spec.Closed {
		s.spec.Restricted = false // join_role implies the flag
	}
	if s.spec.Private || s.spec.Type == Direct || tags.Count("hidden") > 0 {
		s.spec.Private = true // implies Restricted and Closed
		s.spec.Restricted = false
		s.spec.Closed = false
	}
	for _, list := range state[1:] {
		if list.Kind == nostr.KindChannelPins {
			continue
		}
		for t := range list.Tags.All("p") {
			if key, err := nostr.ParsePubKey(t.Value()); err == nil && !s.members[key].Manages() {
				s.members[key] = s.role(list.Kind, t[2:])
			}
		}
	}
	if s.spec.Type == Direct && (len(s.members) == 0 || len(s.members) > MaxParticipants) {
		return nil, policy.Invalid("a DM must have 1 to 9 participants")
	}
	return s, policy.Verdict{}
}

// parseCreation reads who created the channel and when (NIP-CL). An invalid tag counts as a missing one.
func (s *Source) parseCreation(tags nostr.Tags) {
	creator, _ := tags.First("P")
	if key, err := nostr.ParsePubKey(creator); err == nil {
		s.creator = key[:]
	}
	created, _ := tags.First("created_at")
	if seconds, err := strconv.ParseUint(created, 10, 32); err == nil {
		s.createdAt = new(time.Unix(int64(seconds), 0))
	}
}

// role maps the labels in a list entry to a role. NIP-29 lets each relay name its own roles.
func (s *Source) role(list nostr.Kind, labels []string) Role {
	if s.spec.Type == Direct {
		return RoleMember
	}
	if slices.Contains(labels, string(RoleGuest)) && s.guestsPost && list != nostr.KindChannelAdmins {
		return RoleMember
	}
	for _, r := range roleDescriptions {
		if slices.Contains(labels, string(r.role)) {
			return r.role
		}
	}
	if list == nostr.KindChannelAdmins {
		return RoleAdmin
	}
	return RoleMember
}

// Origin returns the created_by value of the channels that were imported from the relay with the
// given key. It is a hash so that it never equals the key of a user who created a channel here.
func Origin(source nostr.PubKey) []byte {
	sum := sha256.Sum256(append([]byte("imported from "), source[:]...))
	return sum[:]
}

// Import creates the channel unless it exists, and returns its database key. It returns a
// *txn.RejectedError if an existing channel has readers that the source did not have, or is private
// only here. It requires the community lock.
func (s *Source) Import(ctx context.Context, tx *txn.Tx) (id int64, created bool, err error) {
	members, err := currentMembers(ctx, tx, s.members)
	if err != nil {
		return 0, false, err
	}
	keys := [][]byte{}
	var listed []Member
	for key, role := range members {
		keys = append(keys, key[:])
		listed = append(listed, Member{Key: key, Role: role})
	}
	ch, err := Read(ctx, tx.Reader, s.h)
	if err != nil {
		return 0, false, err
	}
	if ch.Deleted {
		return 0, false, &txn.RejectedError{Verdict: InTrash}
	}
	if ch.Exists && ch.Private && !s.spec.Private {
		return 0, false, &txn.RejectedError{Verdict: policy.Restricted("the channel is private here but not at the source")}
	}
	if ch.Exists {
		var others bool
		err = sqlHasOtherMembers(tx.Community, ch.ID, keys).Scan(ctx, tx.Conn, &others)
		if err == nil && s.spec.Private && (others || !ch.Private) {
			err = &txn.RejectedError{Verdict: policy.Restricted("the existing channel has readers that the source did not have")}
		}
		return ch.ID, false, err
	}

	var participants []byte
	if s.spec.Type == Direct {
		if participants, err = importedParticipants(ctx, tx, s.members, members); err != nil {
			return 0, false, err
		}
	}
	args := importChannelArgs{
		Community: tx.Community, H: s.h, Type: s.spec.Type, Participants: participants,
		Origin: Origin(s.signer), Creator: s.creator, CreatedAt: s.createdAt,
	}
	if err := tx.Run(ctx, "import channel", sqlImportChannel(args)); err != nil {
		return 0, false, err
	}
	if ch, err = Load(ctx, tx, s.h, tx.Actor); err != nil {
		return 0, false, err
	}
	if !ch.Exists {
		return 0, false, &txn.RejectedError{Verdict: policy.Restricted("the participants already have another DM")}
	}
	if _, err := putMembers(ctx, tx, ch.seats(listed...), false); err != nil {
		return 0, false, err
	}
	ch.Members = len(listed)
	ch.Spec = s.spec
	ch.Archived = s.archived
	if err := save(ctx, tx, ch); err != nil {
		return 0, false, err
	}
	updateState(tx, ch)
	tx.Audit(audit.ChannelCreated,
		audit.Channel(s.h).With("type", string(ch.Type)).With("visibility", visibilityName(ch.Private)))
	return ch.ID, true, emitSnapshot(ctx, tx, ch, allParts)
}

// Update copies the source's settings to the existing channel. It never lifts a restriction. If the channel
// stays private, Update reports that as a *txn.RejectedError after it has applied the rest.
func (s *Source) Update(ctx context.Context, tx *txn.Tx) error {
	ch, err := Load(ctx, tx, s.h, tx.Actor)
	if err != nil {
		return err
	}
	before := *ch
	ch.Name = s.spec.Name
	ch.About = s.spec.About
	ch.Topic = s.spec.Topic
	ch.Purpose = s.spec.Purpose
	ch.TTL = s.spec.TTL
	ch.Labels = s.spec.Labels
	ch.Private = ch.Private || s.spec.Private
	ch.Restricted = ch.Restricted || s.spec.Restricted
	ch.Closed = ch.Closed || s.spec.Closed
	ch.Announcement = ch.Announcement || s.spec.Announcement
	ch.Archived = s.archived
	tx.Audit(audit.ChannelUpdated, audit.Channel(s.h).With("visibility", visibilityName(ch.Private)))
	err = cmp.Or(saveChanges(ctx, tx, &before, ch), bumpACL(ctx, tx, ch),
		emitSnapshot(ctx, tx, ch, partsAfterEdit(&before, ch)))
	if err == nil && ch.Private != s.spec.Private {
		return &txn.RejectedError{Verdict: policy.Restricted("the channel is open at the source, but stays private here")}
	}
	return err
}

// ImportDeletion moves channel h, which must exist, to the trash without notifying its members.
func ImportDeletion(ctx context.Context, tx *txn.Tx, h string) error {
	ch, err := Load(ctx, tx, h, tx.Actor)
	if err != nil {
		return err
	}
	tx.Audit(audit.ChannelDeleted, audit.Channel(h).With("cause", "import"))
	if err := hide(ctx, tx, ch, tx.Actor[:]); err != nil {
		return err
	}
	return syncChats(ctx, tx, allChatsOf(ch), nil)
}
