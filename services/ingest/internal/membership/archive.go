package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/auth"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// Index: archived_identities_pkey.
	sqlArchived = `
SELECT array(SELECT encode(pubkey, 'hex') FROM ingest.archived_identities WHERE community_id = $1 ORDER BY pubkey)`
	sqlArchive   = `INSERT INTO ingest.archived_identities (community_id, pubkey) VALUES ($1, $2)`
	sqlUnarchive = `DELETE FROM ingest.archived_identities WHERE community_id = $1 AND pubkey = $2`

	// Indexes: addresses_pkey, events_id.
	sqlUserProfile = `
SELECT e.body FROM ingest.addresses a
JOIN ingest.events e ON e.community_id = a.community_id AND e.id = a.id
WHERE a.community_id = $1 AND a.kind = 0 AND a.pubkey = $2 AND a.d = ''`
)

// These limits keep the list, at 73 bytes per key, and the announcement within policy.MaxEmitBytes.
const (
	maxArchived         = 4000
	maxArchiveTextBytes = 4096
)

// archiveHandler returns the handler for kind 9035 or 9036 (NIP-IA). The payload is the target.
// Archiving tells clients that a key is retired. It does not change access, so it needs no
// community lock.
func archiveHandler(k nostr.Kind, action audit.Action) command.Handler[nostr.PubKey] {
	return command.Handler[nostr.PubKey]{
		Kind:    k,
		Rules:   policy.CommandRules{NeedsKey: true, Scope: ":archive", EmitBytes: policy.MaxEmitBytes},
		Parse:   parseArchive,
		Execute: setArchived,
		Action:  action,
		Object:  func(_ *txn.Tx, target nostr.PubKey) audit.Object { return audit.User(target) },
	}
}

func parseArchive(c *policy.Candidate) (nostr.PubKey, policy.Verdict) {
	target, v := command.ParseTarget(c)
	tags := c.Event.Tags
	text, replaced := tags.First("replaced-by")
	successor, err := nostr.ParsePubKey(text)
	switch {
	case !slices.ContainsFunc(tags, func(t nostr.Tag) bool { return slices.Equal(t, nostr.Tag{"-"}) }):
		v = policy.Invalid(`the request must have a ["-"] tag (NIP-70)`)
	case len(c.Event.Content) > maxArchiveTextBytes:
		v = policy.Invalid(fmt.Sprintf("content exceeds maximum size of %d bytes", maxArchiveTextBytes))
	case replaced && c.Event.Kind != nostr.KindIdentityArchiveRequest:
		v = policy.Invalid("replaced-by applies only to archive requests")
	case replaced && (err != nil || successor == target || tags.Count("replaced-by") > 1):
		v = policy.Invalid("replaced-by must be one public key other than the target")
	}
	return target, cmp.Or(v, policy.CheckOptionalTag(tags, "reason", maxArchiveTextBytes))
}

// setArchived applies a request. If the state changes, it emits an announcement (kind 8002 or 8003)
// and the new list (kind 13535).
func setArchived(ctx context.Context, tx *txn.Tx, target nostr.PubKey) (policy.Verdict, error) {
	consent, err := archiveConsent(ctx, tx, target)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case consent == "":
		return policy.Restricted("only the key itself, its attested owner or a moderator may archive or unarchive it"), nil
	}
	var keys []string
	if err := tx.Conn.QueryRow(ctx, sqlArchived, tx.Community).Scan(&keys); err != nil {
		return policy.Verdict{}, fmt.Errorf("list archived identities: %w", err)
	}
	announcement := txn.Draft{Content: tx.Event.Content, Tags: nostr.Tags{
		{"-"}, {"p", target.String()}, {"consent", consent, tx.Actor.String()}, {"e", tx.Event.ID.String()},
	}}
	for _, name := range []string{"reason", "replaced-by"} {
		if value, ok := tx.Event.Tags.First(name); ok {
			announcement.Tags = append(announcement.Tags, nostr.Tag{name, value})
		}
	}
	var query string
	switch i, archived := slices.BinarySearch(keys, target.String()); {
	case archived == (tx.Event.Kind == nostr.KindIdentityArchiveRequest):
		return policy.Verdict{}, nil
	case archived:
		query = sqlUnarchive
		announcement.Kind = nostr.KindIdentityUnarchived
		keys = slices.Delete(keys, i, i+1)
	case len(keys) >= maxArchived:
		return policy.Restricted(fmt.Sprintf("archived identity limit reached (maximum %d)", maxArchived)), nil
	default:
		query = sqlArchive
		announcement.Kind = nostr.KindIdentityArchived
		keys = slices.Insert(keys, i, target.String())
	}
	list := txn.Draft{Kind: nostr.KindArchivedIdentities, Tags: nostr.Tags{{"-"}}}
	for _, key := range keys {
		list.Tags = append(list.Tags, nostr.Tag{"p", key})
	}
	tx.Emit(announcement)
	tx.Emit(list)
	return policy.Verdict{}, tx.Exec(ctx, "update archived identities", query, tx.Community, target[:])
}

// archiveConsent returns the actor's authority over target: "self", "admin", "owner", or "" for
// none. An owner must be attested in the target's current profile, so that an agent can revoke old
// attestations. An attestation in the request must be valid too.
func archiveConsent(ctx context.Context, tx *txn.Tx, target nostr.PubKey) (string, error) {
	if tx.Actor == target {
		return "self", nil
	}
	switch role, err := tx.Role(ctx, tx.Actor); {
	case err != nil:
		return "", err
	case role.Moderates():
		return "admin", nil
	}
	var raw eventlog.JSON
	switch err := tx.Conn.QueryRow(ctx, sqlUserProfile, tx.Community, target[:]).Scan(&raw); {
	case errors.Is(err, pgx.ErrNoRows):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("read profile: %w", err)
	}
	profile, err := wire.DecodeEvent(raw, wire.Limits{})
	if err != nil {
		return "", fmt.Errorf("decode profile: %w", err)
	}
	attests := func(ev *nostr.Event) bool {
		a, err := auth.AttestationOf(&nostr.Event{PubKey: target, Tags: ev.Tags})
		return err == nil && a.Owner == tx.Actor && (ev == profile || a.Covers(ev.CreatedAt))
	}
	if attests(profile) && (tx.Event.Tags.Count(auth.AttestationTag) == 0 || attests(tx.Event)) {
		return "owner", nil
	}
	return "", nil
}
