package personaldata

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/offboarding"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/bots"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/delegation"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// banReason is what moderators see in the list of bans.
const banReason = "erased"

var sqlUnderHold = stmt.Query1[tenant.ID, bool](`SELECT legal_hold FROM ingest.communities WHERE id = $1`)

// sqlEraseKey deletes what outlasts a request to vanish from key $2, and starts the search for copies. The name
// would otherwise be shown until the sweep reaches the profile. A tombstone of an address holds its d tag.
var sqlEraseKey = stmt.Exec2[tenant.ID, nostr.PubKey](`
WITH names AS (DELETE FROM ingest.names WHERE community_id = $1 AND pubkey = $2),
tombstones AS (DELETE FROM ingest.address_tombstones WHERE community_id = $1 AND pubkey = $2),
author AS (UPDATE ingest.archived_identities SET email_hash = NULL WHERE community_id = $1 AND pubkey = $2)
INSERT INTO ingest.erasures (community_id, pubkey) VALUES ($1, $2)
ON CONFLICT (community_id, pubkey) DO UPDATE SET ord = excluded.ord`,
	stmt.Uses("names_pkey"), stmt.ScansCommunity("address_tombstones"))

type describeArgs struct {
	Community tenant.ID
	Current   nostr.PubKey
	Keys      [][]byte
	Limit     int
}

type describeRow struct {
	Name, Role               string
	Events, Files, FileBytes int64
	Pending                  []string
}

var sqlDescribe = stmt.Query[describeArgs, describeRow](`
SELECT coalesce((SELECT name FROM ingest.shown_names WHERE community_id = @community AND pubkey = @current), '')
        AS name,
    `+access.StoredRole("@community", "@current")+` AS role,
    (SELECT count(*) FROM (
        SELECT FROM unnest(@keys::bytea[]) AS k (pubkey) CROSS JOIN LATERAL (
            SELECT FROM ingest.events e
            WHERE e.community_id = @community AND e.author_key = ingest.author_key(k.pubkey) OFFSET 0) AS e
        LIMIT @limit) AS counted) AS events,
    uploads.files, uploads.file_bytes,
    ARRAY(SELECT consumer FROM commitlog.purges WHERE community_id = @community AND pubkey = ANY (@keys)
        UNION SELECT 'ingest' FROM ingest.erasures WHERE community_id = @community AND pubkey = ANY (@keys)
        ORDER BY 1) AS pending
FROM (
    SELECT count(*) AS files, coalesce(sum(u.size), 0)::bigint AS file_bytes
    FROM unnest(@keys::bytea[]) AS k (pubkey) CROSS JOIN LATERAL (
        SELECT (SELECT b.size FROM media.live_blobs b WHERE b.community_id = u.community_id AND b.sha256 = u.sha256)
        FROM media.live_uploads u
        WHERE u.pubkey = k.pubkey AND u.community_id = @community AND u.uploaded_at > '-infinity' OFFSET 0) AS u (size)
) AS uploads`,
	stmt.Uses("events_author", "uploads_pubkey", "uploads_pkey", "names_pkey"), stmt.Scans("purges"),
	stmt.ScansCommunity("erasures"), stmt.ScansCommunity("purges"))

var (
	errHeld = fault.New(fault.Restricted,
		"the community is under a legal hold, so nobody can be erased until the operator turns legal_hold off").
		WithCode(errcode.RecordsKept)
	errKeepsRecords = fault.New(fault.Restricted,
		"this community keeps its records, so only the relay's operator can erase you").WithCode(errcode.RecordsKept)
	errOwner = fault.New(fault.Restricted,
		"an owner cannot delete their account; ask the relay's operator to transfer the ownership first").
		WithCode(errcode.OwnerCannotLeave)
	errOldSession = fault.New(fault.Restricted, "sign in again in a browser to delete your account").
			WithCode(errcode.RecentSignInRequired)
	errEarlierKeys = fault.New(fault.Restricted,
		"your key alone cannot erase what you wrote with earlier keys; ask the relay's operator to erase you")
)

// describe implements api.GetErasure.
func (s *Server) describe(ctx context.Context, _ httpapi.Caller, in api.PersonQuery) (out api.Erasure, err error) {
	err = s.read(ctx, in, func(r txn.Reader, keys []nostr.PubKey) error {
		args := describeArgs{
			Community: r.Community, Current: keys[0], Keys: nostr.ByteSlices(keys), Limit: api.MaxErasureCount,
		}
		row, err := sqlDescribe(args).One(ctx, r.Conn)
		if err != nil {
			return fmt.Errorf("count stored data: %w", err)
		}
		out = api.Erasure{
			Keys: keys, Name: row.Name, Role: row.Role, Events: row.Events, Files: row.Files, FileBytes: row.FileBytes,
			Pending: row.Pending,
		}
		vanishing, err := events.IsVanishing(ctx, r, args.Keys)
		if err != nil {
			return err
		}
		if vanishing && !slices.Contains(out.Pending, string(api.Ingest)) {
			out.Pending = append(out.Pending, string(api.Ingest))
		}
		if len(out.Pending) == 0 { // a preview must not promise what the erasure would refuse
			return refuseUnderHold(ctx, r)
		}
		return nil
	})
	return out, err
}

// erasePerson implements api.ErasePerson.
func (s *Server) erasePerson(ctx context.Context, c httpapi.Caller, in api.PersonRef) (api.Empty, error) {
	community, err := s.Communities.Resolve(ctx, in.CommunityRef)
	if err != nil {
		return api.Empty{}, err
	}
	_, err = s.DB.Modify(ctx, community, c.PubKey, func(tx *txn.Tx) error {
		if err := refuseUnderHold(ctx, tx.Reader); err != nil {
			return err
		}
		keys, err := keysOf(ctx, tx.Reader, in.PubKey)
		if err != nil {
			return err
		}
		if err := offboarding.Offboard(ctx, tx, keys[0], banReason, moderation.ByOperator); err != nil {
			return err
		}
		return s.erase(ctx, tx, keys)
	})
	return api.Empty{}, err
}

// deleteAccount implements api.DeleteAccount.
func (s *Server) deleteAccount(ctx context.Context, c httpapi.Caller, _ api.Empty) (api.Empty, error) {
	_, err := s.DB.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) error {
		keys, err := keysOf(ctx, tx.Reader, tx.Actor)
		if err != nil {
			return err
		}
		if err := authorizeDeletion(ctx, tx, c.Session, len(keys) > 1); err != nil {
			return err
		}
		if err := offboarding.Leave(ctx, tx, banReason); err != nil {
			return err
		}
		return s.erase(ctx, tx, keys)
	})
	return api.Empty{}, err
}

// authorizeDeletion checks that tx.Actor may delete their account. session is empty for a signed request.
func authorizeDeletion(ctx context.Context, tx *txn.Tx, session string, hasEarlierKeys bool) error {
	role, err := tx.ActiveRole(ctx, tx.Actor)
	if err != nil {
		return err
	}
	// The gateway has checked this too, but before the lock. A thief whose key has just been replaced must not
	// erase the person who now has its history.
	switch barred, err := tx.IsBarred(ctx, tx.Actor); {
	case err != nil:
		return err
	case barred:
		return policy.Banned.Fault(nil)
	case role == access.RoleOwner:
		return errOwner
	}
	if err := checkProof(ctx, tx, session, hasEarlierKeys); err != nil {
		return err
	}
	if tx.CommunityState().ForbidsVanishing {
		return errKeepsRecords
	}
	return refuseUnderHold(ctx, tx.Reader)
}

// checkProof checks that the caller has proved enough for what the deletion destroys. A key may erase its own
// events, as it can with a request to vanish. Only a company sign-in may also erase those of earlier keys.
func checkProof(ctx context.Context, tx *txn.Tx, session string, hasEarlierKeys bool) error {
	if session != "" {
		if recent, err := credential.IsRecentSignIn(ctx, tx, session); err != nil || !recent {
			return cmp.Or[error](err, errOldSession)
		}
	}
	if !hasEarlierKeys {
		return nil
	}
	if signedIn, err := account.IsLatestSignIn(ctx, tx.Reader, session); err != nil || !signedIn {
		return cmp.Or[error](err, errEarlierKeys)
	}
	return nil
}

// erase starts to delete the data of an offboarded person, whose current key is keys[0]. It is idempotent.
func (s *Server) erase(ctx context.Context, tx *txn.Tx, keys []nostr.PubKey) error {
	role, err := tx.StoredRole(ctx, keys[0])
	if err != nil {
		return err
	}
	if err := account.FollowOwnership(ctx, tx, keys[0], role, ""); err != nil {
		return err
	}
	// Lifting the ban must not let an erased key back into its channels.
	if err := membership.Remove(ctx, tx, keys[0]); err != nil {
		return err
	}
	for _, key := range keys[1:] {
		if err := dismissShelved(ctx, tx, key); err != nil {
			return err
		}
	}
	if err := bots.AnnounceErasure(ctx, tx, keys); err != nil {
		return err
	}
	for _, key := range keys {
		if err := account.Erase(ctx, tx, key); err != nil {
			return err
		}
		if err := s.DB.Vanish(ctx, tx, key); err != nil {
			return err
		}
		if err := tx.Run(ctx, "erase key", sqlEraseKey(tx.Community, key)); err != nil {
			return err
		}
		tx.Audit(audit.UserErased, audit.User(key))
	}
	tx.Effects.Committed = append(tx.Effects.Committed, s.Wake)
	return nil
}

// dismissShelved removes a key that the person's account has left without a replacement, with the key's agents.
func dismissShelved(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	if current, err := tx.CurrentKey(ctx, key); err != nil || current != key {
		return err
	}
	if err := delegation.RevokeAgents(ctx, tx, key); err != nil {
		return err
	}
	return membership.Remove(ctx, tx, key)
}

func refuseUnderHold(ctx context.Context, r txn.Reader) error {
	switch held, err := sqlUnderHold(r.Community).One(ctx, r.Conn); {
	case err != nil:
		return fmt.Errorf("read legal_hold: %w", err)
	case held:
		return errHeld
	}
	return nil
}
