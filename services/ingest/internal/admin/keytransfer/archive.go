package keytransfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/recovery"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlArchived lists up to $2 keys, imported authors last.
var sqlArchived = stmt.Query2[tenant.ID, int, []string](`
SELECT array(SELECT encode(pubkey, 'hex') FROM ingest.archived_identities WHERE community_id = $1
    AND public.whole_community(community_id)
    ORDER BY imported, pubkey LIMIT $2)`, stmt.ScansCommunity("archived_identities"))

// sqlArchive inserts nothing if $3 keys are archived that could be unarchived.
var sqlArchive = stmt.Exec3[tenant.ID, nostr.PubKey, int](`
INSERT INTO ingest.archived_identities (community_id, pubkey)
SELECT $1, $2 WHERE $3 > (SELECT count(*) FROM ingest.archived_identities
    WHERE community_id = $1 AND public.whole_community(community_id) AND NOT imported AND replaced_by IS NULL)`,
	stmt.ScansCommunity("archived_identities"))

var sqlUnarchive = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.archived_identities WHERE community_id = $1 AND pubkey = $2`)

var sqlUserProfile = stmt.Query2[tenant.ID, nostr.PubKey, commitlog.JSON](`
SELECT e.body FROM ingest.addresses a
CROSS JOIN ingest.events_by_id(a.community_id, a.id) AS e
WHERE a.community_id = $1 AND a.kind = 0 AND a.pubkey = $2 AND a.d = ''`)

// These limits keep the list, at 73 bytes per key, and the announcement within policy.MaxEmitBytes,
// together with a member list or the announcements of one import call.
const (
	MaxArchived         = 3000
	maxArchiveTextBytes = 4096
)

// request is the payload of kinds 9035 and 9036.
type request struct {
	target nostr.PubKey
	// transfer asks the relay to give the access of target to successor. A zero successor stands for a
	// new key in escrow.
	transfer  bool
	mode      api.TransferMode
	successor nostr.PubKey
	// code is the successor's consent. It is zero if codeText is not a recovery code.
	code     recovery.Code
	codeText string
}

// archiveHandler returns the handler for kind 9035 or 9036.
func (s *Store) archiveHandler(k nostr.Kind, action audit.Action) command.Handler[*request] {
	return command.Handler[*request]{
		Kind:  k,
		Rules: policy.CommandRules{NeedsKey: true, EmitBytes: policy.MaxEmitBytes},
		Parse: parseArchive,
		Execute: func(ctx context.Context, tx *txn.Tx, r *request) (policy.Verdict, error) {
			if r.transfer {
				return s.executeTransfer(ctx, tx, r)
			}
			return setArchived(ctx, tx, r.target)
		},
		Action:       action,
		Object:       func(_ *txn.Tx, r *request) audit.Object { return audit.User(r.target) },
		AuditsItself: func(r *request) bool { return r.transfer },
	}
}

func parseArchive(ve *policy.ValidatedEvent) (*request, policy.Verdict) {
	target, v := command.ParseTarget(ve)
	tags := ve.Event.Tags
	text, replaced := tags.First("replaced-by")
	successor, err := nostr.ParsePubKey(text)
	r := &request{target: target, transfer: tags.Count("transfer") > 0, successor: successor}
	switch {
	case !hasFlag(tags, "-"):
		v = policy.Invalid(`the request must have a ["-"] tag (NIP-70)`)
	case len(ve.Event.Content) > maxArchiveTextBytes:
		v = policy.Invalid(fmt.Sprintf("content exceeds maximum size of %d bytes", maxArchiveTextBytes))
	case replaced && ve.Event.Kind != nostr.KindIdentityArchiveRequest:
		v = policy.Invalid("replaced-by applies only to archive requests")
	case replaced && (err != nil || successor == target || successor.IsZero() || tags.Count("replaced-by") > 1):
		v = policy.Invalid("replaced-by must be one public key other than the target")
	case r.transfer && v.Accepted():
		v = r.parseTransfer(ve.Event)
	}
	return r, cmp.Or(v, policy.CheckOptionalTag(tags, "reason", maxArchiveTextBytes))
}

func (r *request) parseTransfer(ev *nostr.Event) policy.Verdict {
	mode, _ := ev.Tags.First("transfer")
	r.mode = api.TransferMode(mode)
	text, _ := ev.Tags.First("recovery-code")
	if code, err := recovery.Parse(text); err == nil { // only the target's state tells whether one is needed
		r.code = code
		r.codeText = text
	}
	switch {
	case ev.Kind != nostr.KindIdentityArchiveRequest, ev.Tags.Count("transfer") > 1, r.target.IsZero():
		return policy.Invalid("a transfer must be an archive request with one transfer tag")
	case r.mode == api.TransferReplace:
	case r.mode != api.TransferUnlink && r.mode != api.TransferTakeover:
		return policy.Invalid("the transfer tag must have no value, or the value unlink or takeover")
	case r.successor.IsZero():
		return policy.Invalid("this transfer needs a replaced-by tag")
	}
	return policy.Verdict{}
}

// hasFlag reports whether tags has one with the given name and no value.
func hasFlag(tags nostr.Tags, name string) bool {
	return slices.ContainsFunc(tags, func(t nostr.Tag) bool { return slices.Equal(t, nostr.Tag{name}) })
}

// setArchived applies a request that does not change access. If the state changes, it emits an
// announcement (kind 8002 or 8003) and the new list (kind 13535).
func setArchived(ctx context.Context, tx *txn.Tx, target nostr.PubKey) (policy.Verdict, error) {
	consent, err := archiveConsent(ctx, tx, target)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case consent == "":
		return policy.Restricted("only the key itself, its attested owner or a moderator may archive or unarchive it"), nil
	}
	announcement := answer(tx, target, consent)
	if successor, ok := tx.Event.Tags.First("replaced-by"); ok {
		announcement.Tags = append(announcement.Tags, nostr.Tag{"replaced-by", successor})
	}
	switch st, err := readKey(ctx, tx, target); {
	case err != nil:
		return policy.Verdict{}, err
	case st.Archived == (tx.Event.Kind == nostr.KindIdentityArchiveRequest):
		return policy.Verdict{}, nil
	case st.Imported, st.ReplacedBy != nil:
		return policy.Restricted("a replaced key or an imported author cannot be unarchived"), nil
	case st.Archived:
		announcement.Kind = nostr.KindIdentityUnarchived
		if err := tx.Run(ctx, "unarchive identity", sqlUnarchive(tx.Community, target)); err != nil {
			return policy.Verdict{}, err
		}
	default:
		tag, err := sqlArchive(tx.Community, target, MaxArchived).Exec(ctx, tx.Conn)
		if err != nil {
			return policy.Verdict{}, fmt.Errorf("archive identity: %w", err)
		}
		if tag.RowsAffected() == 0 {
			return policy.Restricted(fmt.Sprintf("archived identity limit reached (maximum %d)", MaxArchived)), nil
		}
	}
	tx.Emit(announcement)
	return policy.Verdict{}, emitList(ctx, tx)
}

// ImportArchived archives or unarchives a key as another relay did, without an announcement. It leaves
// replaced keys and imported authors alone, and returns a *txn.RejectedError if the list is full.
func ImportArchived(ctx context.Context, tx *txn.Tx, target nostr.PubKey, archive bool) error {
	st, err := readKey(ctx, tx, target)
	if err != nil || st.Archived == archive || st.Imported || st.ReplacedBy != nil {
		return err
	}
	if !archive {
		tx.Audit(audit.IdentityUnarchived, audit.User(target))
		return cmp.Or(tx.Run(ctx, "unarchive identity", sqlUnarchive(tx.Community, target)), emitList(ctx, tx))
	}
	tag, err := sqlArchive(tx.Community, target, MaxArchived).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("archive identity: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return &txn.RejectedError{Verdict: policy.Restricted("archived identity limit reached")}
	}
	tx.Audit(audit.IdentityArchived, audit.User(target))
	return emitList(ctx, tx)
}

// answer returns the announcement (kind 8002) for the request tx.Event.
func answer(tx *txn.Tx, target nostr.PubKey, consent string) txn.Draft {
	d := txn.Draft{Kind: nostr.KindIdentityArchived, Content: tx.Event.Content, Tags: nostr.Tags{
		{"-"}, {"p", target.String()}, {"consent", consent, tx.Actor.String()}, {"e", tx.Event.ID.String()},
	}}
	if reason, ok := tx.Event.Tags.First("reason"); ok {
		d.Tags = append(d.Tags, nostr.Tag{"reason", reason})
	}
	return d
}

// emitList emits the list of archived keys (kind 13535), up to MaxArchived of them.
func emitList(ctx context.Context, tx *txn.Tx) error {
	var keys []string
	if err := sqlArchived(tx.Community, MaxArchived).Scan(ctx, tx.Conn, &keys); err != nil {
		return fmt.Errorf("list archived identities: %w", err)
	}
	list := txn.Draft{Kind: nostr.KindArchivedIdentities, Tags: nostr.Tags{{"-"}}}
	for _, key := range keys {
		list.Tags = append(list.Tags, nostr.Tag{"p", key})
	}
	tx.Emit(list)
	return nil
}

// archiveConsent returns the actor's authority over target: "self", "admin", "owner", or "" for
// none. An admin with an old session can still act as an owner.
func archiveConsent(ctx context.Context, tx *txn.Tx, target nostr.PubKey) (string, error) {
	if tx.Actor == target {
		return "self", nil
	}
	role, refusal := tx.ActorRole(ctx, stepup.None)
	switch {
	case refusal == nil && role.Moderates():
		return "admin", nil
	case refusal != nil && !errors.Is(refusal, stepup.ErrRequired):
		return "", refusal
	}
	if owns, err := isAttestedOwner(ctx, tx, target); err != nil || owns {
		return "owner", err
	}
	return "", refusal
}

// isAttestedOwner reports whether the target's current profile names the actor as its owner, so that an agent can
// revoke old attestations. An attestation in the request must be valid too.
func isAttestedOwner(ctx context.Context, tx *txn.Tx, target nostr.PubKey) (bool, error) {
	var raw commitlog.JSON
	switch err := sqlUserProfile(tx.Community, target).Scan(ctx, tx.Conn, &raw); {
	case errors.Is(err, pgx.ErrNoRows):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read profile: %w", err)
	}
	profile, err := wire.DecodeEvent(raw, wire.Limits{})
	if err != nil {
		return false, fmt.Errorf("decode profile: %w", err)
	}
	attests := func(ev *nostr.Event) bool {
		a, err := auth.AttestationOf(&nostr.Event{PubKey: target, Tags: ev.Tags})
		return err == nil && a.Owner == tx.Actor && (ev == profile || a.Covers(ev.CreatedAt))
	}
	return attests(profile) && (tx.Event.Tags.Count(auth.AttestationTag) == 0 || attests(tx.Event)), nil
}
