package channel

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// Index: channels_participants.
	sqlConversation = `SELECT h FROM ingest.channels WHERE community_id = $1 AND participants = $2`

	// Inserts a conversation and its participants. conversationScope rules out a conflict.
	// Index: channels_participants.
	sqlCreateConversation = `
WITH created AS (
    INSERT INTO ingest.channels (community_id, h, type, visibility, participants, snapshot_due, created_by)
    VALUES ($1, $2, 'dm', 'private', $3, $4, $5)
    RETURNING id, acl_version
), joined AS (
    INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
    SELECT $1, created.id, q.pubkey, 'member' FROM created, unnest($6::bytea[]) AS q (pubkey)
)
SELECT id, acl_version FROM created`
)

const (
	// conversationScope guards all of a community's conversations and their hidden flags.
	conversationScope = ":dm"
	// maxParticipants includes the author.
	maxParticipants = 9
)

var conversationRules = policy.CommandRules{Scope: conversationScope, EmitBytes: policy.ConversationEmitBytes}

var (
	// NotInConversation rejects a command on a missing conversation or on one that the author is not
	// in, without revealing which it is.
	NotInConversation = policy.Restricted("not a member of this DM")
	// TooManyParticipants rejects a conversation of more than nine users.
	TooManyParticipants = policy.Invalid("pubkeys must contain at most 8 other participants (9 total)")

	notDirect = policy.Invalid("channel is not a DM")
)

// Opened returns the OK response for conversation h. created is false if it already existed.
func Opened(h string, created bool) policy.Verdict {
	return policy.Response(map[string]any{"channel_id": h, "created": created})
}

// OpenConversation is the payload of kinds 41010 and 41011. A conversation is a private channel
// with a fixed set of participants and no owners or admins. Each set has at most one conversation,
// so adding participants opens a different one and leaves the original unchanged.
type OpenConversation struct {
	// Others holds one to eight distinct users, excluding the author.
	Others []nostr.PubKey
	// Base is the conversation whose participants are also included. It is set only for kind 41011.
	Base string

	h string // the opened conversation, set during execution for the audit record
}

func (s *Store) openConversationHandler() command.Handler[*OpenConversation] {
	return command.Handler[*OpenConversation]{
		Kind:    nostr.KindOpenConversation,
		Rules:   conversationRules,
		Parse:   parseOpenConversation,
		Execute: s.openConversation,
		Replay:  replayOpenConversation,
		Action:  audit.ConversationOpened,
		Object:  func(_ *txn.Tx, o *OpenConversation) audit.Object { return audit.Channel(o.h) },
	}
}

func (s *Store) addToConversationHandler() command.Handler[*OpenConversation] {
	h := s.openConversationHandler()
	h.Kind = nostr.KindAddToConversation
	h.Parse = parseAddToConversation
	return h
}

func parseOpenConversation(c *policy.Candidate) (*OpenConversation, policy.Verdict) {
	if _, ok := c.Event.Channel(); ok {
		return nil, policy.Invalid("the relay assigns a DM's ID; omit the h tag, or use kind 41011 to add participants")
	}
	others, v := parseParticipants(c)
	return &OpenConversation{Others: others}, cmp.Or(v, rejectSettings(c))
}

func parseAddToConversation(c *policy.Candidate) (*OpenConversation, policy.Verdict) {
	h, v := parseConversation(c)
	if !v.Accepted() {
		return nil, v
	}
	others, v := parseParticipants(c)
	return &OpenConversation{Others: others, Base: h}, cmp.Or(v, rejectSettings(c))
}

// rejectSettings rejects channel settings, which opening a conversation does not apply.
func rejectSettings(c *policy.Candidate) policy.Verdict {
	for _, name := range []string{
		"name", "about", "picture", "banner", "topic", "purpose", "visibility", "channel_type", "ttl", "archived",
		"previous_required", "role", "public", "open",
	} {
		if c.Event.Tags.Count(name) > 0 {
			return policy.Invalid("the " + name + " tag does not apply when opening a DM")
		}
	}
	return policy.Verdict{}
}

// parseConversation returns the h tag. The command itself is stored outside the conversation,
// because only its author may read it.
func parseConversation(c *policy.Candidate) (string, policy.Verdict) {
	h, _ := c.Event.Channel()
	if !nostr.ValidChannelID(h) {
		return "", policy.Invalid("missing or invalid h tag")
	}
	return h, policy.Verdict{}
}

func parseParticipants(c *policy.Candidate) ([]nostr.PubKey, policy.Verdict) {
	var others []nostr.PubKey
	for t := range c.Event.Tags.All("p") {
		key, err := nostr.ParsePubKey(t.Value())
		switch {
		case err != nil:
			return nil, policy.Invalid("missing or invalid p tag")
		case key == c.Event.PubKey, slices.Contains(others, key):
			continue
		case len(others) == maxParticipants-1:
			return nil, TooManyParticipants
		}
		others = append(others, key)
	}
	if len(others) == 0 {
		return nil, policy.Invalid("pubkeys must contain at least 1 other participant")
	}
	return others, policy.Verdict{}
}

func authorizeConversation(ch *Channel) policy.Verdict {
	switch {
	case ch.hidden():
		return NotInConversation
	case ch.Type != Direct:
		return notDirect
	}
	return policy.Verdict{}
}

// participants returns the distinct participants of the requested conversation, including the
// author.
func (o *OpenConversation) participants(ctx context.Context, tx *txn.Tx) ([]nostr.PubKey, policy.Verdict, error) {
	if slices.Contains(o.Others, tx.Actor) { // a workflow is messaging its own owner
		return o.Others, policy.Verdict{}, nil
	}
	if o.Base == "" {
		return append([]nostr.PubKey{tx.Actor}, o.Others...), policy.Verdict{}, nil
	}
	ch, err := Load(ctx, tx, o.Base, tx.Actor)
	if err != nil {
		return nil, policy.Verdict{}, err
	}
	if v := authorizeConversation(ch); !v.Accepted() {
		return nil, v, nil
	}
	list, err := listMembers(ctx, tx, ch, maxParticipants)
	if err != nil {
		return nil, policy.Verdict{}, err
	}
	keys := slices.Clone(o.Others)
	for _, m := range list {
		if !slices.Contains(keys, m.key) {
			keys = append(keys, m.key)
		}
	}
	if len(keys) > maxParticipants {
		return nil, TooManyParticipants, nil
	}
	return keys, policy.Verdict{}, nil
}

// openConversation unhides the conversation for the author if it exists, even if other participants
// have since lost access. Otherwise it creates the conversation, which a guest cannot.
func (s *Store) openConversation(ctx context.Context, tx *txn.Tx, o *OpenConversation) (policy.Verdict, error) {
	keys, v, err := o.participants(ctx, tx)
	if err != nil || !v.Accepted() {
		return v, err
	}
	o.h, err = findConversation(ctx, tx, keys)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case o.h != "":
		return Opened(o.h, false), setHidden(ctx, tx, o.h, false)
	}
	if tx.State.Guests[policy.MemberKey{Community: tx.Community, PubKey: tx.Actor}] {
		return policy.NotForGuests, nil
	}
	if v, err := s.cfg.Conversations.check(ctx, tx, "conversations", Direct); err != nil || !v.Accepted() {
		return v, err
	}
	for _, key := range keys {
		if v, err := authorizeInvitee(ctx, tx, key); err != nil || !v.Accepted() {
			return v, err
		}
	}
	o.h = newConversationID()
	return Opened(o.h, true), createConversation(ctx, tx, o.h, keys)
}

func replayOpenConversation(ctx context.Context, tx *txn.Tx, o *OpenConversation) (policy.Verdict, error) {
	keys, v, err := o.participants(ctx, tx)
	if err != nil || !v.Accepted() {
		return policy.Processed, err
	}
	h, err := findConversation(ctx, tx, keys)
	if err != nil || h == "" {
		return policy.Processed, err
	}
	return Opened(h, false), nil
}

// findConversation returns the ID of the conversation between keys, or "" if there is none.
func findConversation(ctx context.Context, tx *txn.Tx, keys []nostr.PubKey) (h string, err error) {
	err = tx.Conn.QueryRow(ctx, sqlConversation, tx.Community, participantsHash(keys)).Scan(&h)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return "", fmt.Errorf("find conversation: %w", err)
	}
	return h, nil
}

// createConversation inserts a conversation and notifies its participants.
func createConversation(ctx context.Context, tx *txn.Tx, h string, keys []nostr.PubKey) error {
	ch := &Channel{Spec: Spec{Type: Direct, Private: true}, H: h, Exists: true}
	members := make([][]byte, len(keys))
	hexKeys := make([]string, len(keys))
	for i, key := range keys {
		members[i] = key[:]
		hexKeys[i] = key.String()
	}
	err := tx.Conn.QueryRow(ctx, sqlCreateConversation,
		tx.Community, h, participantsHash(keys), tx.Key == nil, tx.Actor[:], members,
	).Scan(&ch.ID, &ch.aclVersion)
	if err != nil {
		return fmt.Errorf("create conversation: %w", err)
	}
	updateState(tx, ch)
	emitNotice(tx, ch, notice{Type: "dm_created", Actor: tx.Actor.String(), Participants: hexKeys})
	// The buzz CLI lists conversations by this event.
	created := txn.Draft{Kind: nostr.KindConversationCreated, Channel: h, Tags: nostr.Tags{{"h", h}, {"d", h}}}
	for _, key := range keys {
		notify(tx, ch, nostr.KindMemberAdded, key)
		created.Tags = append(created.Tags, nostr.Tag{"p", key.String()})
	}
	tx.Emit(created)
	return emitSnapshot(ctx, tx, ch, allParts)
}

// participantsHash identifies a set of distinct keys, regardless of their order.
func participantsHash(keys []nostr.PubKey) []byte {
	sorted := slices.SortedFunc(slices.Values(keys), func(a, b nostr.PubKey) int { return bytes.Compare(a[:], b[:]) })
	hash := sha256.New()
	for _, key := range sorted {
		hash.Write(key[:])
	}
	return hash.Sum(nil)
}

// newConversationID returns a random (version 4) UUID. An ID derived from the participants would
// let others probe for a conversation or take its ID first.
func newConversationID() string {
	var u [16]byte
	_, _ = rand.Read(u[:])
	u[6] = u[6]&0x0f | 0x40
	u[8] = u[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}
