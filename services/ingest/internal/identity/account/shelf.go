package account

import (
	"context"
	"errors"
	"fmt"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// A key that an account leaves is shelved: it gets a row of its own, without an issuer. The row keeps the copy in
// escrow, which may be the only one, until the person is erased. It also keeps the key's lease ended, or an exported
// copy would outlast the person's access.

type shelveArgs struct {
	setKeyArgs
	Account string
	MovedTo *nostr.PubKey
}

var sqlShelveKey = stmt.Exec[shelveArgs](`
INSERT INTO ingest.people (community_id, id, pubkey, escrowed_key, shelved_from, moved_to)
VALUES (@community, @id, @pubkey, @sealed_key, @account, @moved_to)`)

// sqlEarlierKeys returns the keys in escrow that key $2 has replaced in its account. The person must have signed in
// with it, because moderators can give an account a key of their own. Doing so clears signed_in_at.
var sqlEarlierKeys = stmt.Query2[tenant.ID, nostr.PubKey, personRow](`
SELECT `+personColumns+` FROM ingest.people p
WHERE p.community_id = $1 AND public.whole_community(p.community_id) AND p.escrowed_key IS NOT NULL
    AND p.shelved_from = (SELECT holder.id FROM ingest.people holder
        WHERE holder.community_id = $1 AND holder.pubkey = $2 AND holder.signed_in_at IS NOT NULL)
    AND `+access.CurrentKey("$1", "p.pubkey")+` = $2`, stmt.ScansCommunity("people"))

// Move says that a person has moved their account from one of their keys to another.
type Move struct{ From, To nostr.PubKey }

var sqlMoves = stmt.Query1[tenant.ID, Move](`
SELECT p.pubkey AS from, p.moved_to AS to FROM ingest.people p
WHERE p.community_id = $1 AND public.whole_community(p.community_id) AND num_nulls(p.pubkey, p.moved_to) = 0`,
	stmt.ScansCommunity("people"))

// Moves returns all of a community's moves. They are rare.
func Moves(ctx context.Context, r txn.Reader) ([]Move, error) {
	moves, err := sqlMoves(r.Community).All(ctx, r.Conn)
	if err != nil {
		return nil, fmt.Errorf("read moved accounts: %w", err)
	}
	return moves, nil
}

// EarlierKeys returns the secret keys that r.Actor's account had in escrow before it got that key.
func (s *Store) EarlierKeys(ctx context.Context, r txn.Reader) (map[nostr.PubKey]*nostr.SecretKey, error) {
	keys := map[nostr.PubKey]*nostr.SecretKey{}
	err := sqlEarlierKeys(r.Community, r.Actor).Each(ctx, r.Conn, func(row personRow) (err error) {
		keys[row.PubKey], err = s.openKey(row.person())
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read earlier keys: %w", err)
	}
	return keys, nil
}

// releaseKey takes p's key from the account. It shelves the key if that is in escrow, or if movedTo is not nil.
func (s *Store) releaseKey(ctx context.Context, tx *txn.Tx, p Person, movedTo *nostr.PubKey) error {
	shelf := Person{ID: uuid.New().String(), communityUUID: p.communityUUID}
	args := shelveArgs{setKeyArgs{Community: tx.Community, ID: shelf.ID, PubKey: &p.PubKey}, p.ID, movedTo}
	if p.Escrowed {
		key, err := s.openKey(p)
		if err == nil {
			args.SealedKey, err = s.keyring.Seal(key.Hex(), shelf.label(purposeKey)...)
		}
		// A key that cannot be opened is lost already, and replacing it is the remedy.
		if err != nil && (movedTo != nil || !errors.Is(err, escrow.ErrSealed)) {
			return err
		}
	}
	if err := tx.Run(ctx, "detach key", sqlSetKey(setKeyArgs{Community: tx.Community, ID: p.ID})); err != nil {
		return err
	}
	if args.SealedKey == nil && movedTo == nil {
		return nil
	}
	return tx.Run(ctx, "shelve key", sqlShelveKey(args))
}
