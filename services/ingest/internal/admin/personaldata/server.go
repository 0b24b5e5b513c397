// Package personaldata erases and exports the data of one person.
//
// An erasure offboards the person, and then does for each of the person's keys what a request to vanish
// (NIP-62) does. It also deletes what such a request leaves: the account's details, the escrowed key, and the
// copies in events that the relay has signed. One transaction records all of that work, and jobs finish it.
//
// Backups include the tables of that work. Any feature that handles NIP-62 also handles an erasure.
// The request alone would not do, because a banned person or a replaced key cannot send it. A
// user's own request keeps its standard meaning, and the key can go on writing.
//
// A job finds the copies by scanning the relay-signed events and the person's mentions once, and
// concurrent erasures share that scan. An index on the person behind each event would slow every
// write, and would miss events that earlier releases stored. The account keeps its identifiers and
// its public key, because the person's next sign-in would otherwise get a new key, which no ban
// covers.
//
// An export consists of paginated calls, whose results the CLI writes to a ZIP archive. The relay
// thus has no archive to protect or expire, but an export is not a consistent snapshot.
package personaldata

import (
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlReplacedKeys = stmt.Query2[tenant.ID, nostr.PubKey, nostr.PubKey](`
SELECT pubkey FROM ingest.archived_identities
WHERE community_id = $1 AND public.whole_community(community_id) AND replaced_by = $2 ORDER BY pubkey`,
	stmt.ScansCommunity("archived_identities"))

var sqlIsRelayKey = stmt.Query1[nostr.PubKey, bool](`SELECT EXISTS (SELECT FROM ingest.relay_keys WHERE pubkey = $1)`)

var errRelayKey = fault.New(fault.Invalid, "this is the relay's own key, and not a person's")

// Server implements the operations of this package, and the search for copies. It is safe for concurrent
// use, also by multiple replicas.
type Server struct {
	DB          *events.Store
	Communities *communities.Store
	// Wake starts the jobs that finish an erasure. It is required, and must not block.
	Wake func()
}

// Handle registers the operations.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.GetErasure, s.describe)
	m.Handle(api.ErasePerson, s.erasePerson)
	m.Handle(api.DeleteAccount, s.deleteAccount)
	m.Handle(api.ExportAccount, s.exportAccount)
	m.Handle(api.ExportEvents, s.exportEvents)
}

// keysOf returns the keys of the person who has or had key, starting with the current key.
func keysOf(ctx context.Context, r txn.Reader, key nostr.PubKey) ([]nostr.PubKey, error) {
	switch isRelay, err := sqlIsRelayKey(key).One(ctx, r.Conn); {
	case err != nil:
		return nil, fmt.Errorf("read relay keys: %w", err)
	case isRelay:
		return nil, errRelayKey
	}
	moves, err := account.Moves(ctx, r)
	if err != nil {
		return nil, err
	}
	current, err := latestKey(ctx, r, key, moves)
	if err != nil {
		return nil, err
	}
	keys := []nostr.PubKey{current}
	for i := 0; i < len(keys); i++ {
		earlier, err := sqlReplacedKeys(r.Community, keys[i]).All(ctx, r.Conn)
		if err != nil {
			return nil, fmt.Errorf("read replaced keys: %w", err)
		}
		for _, m := range moves {
			if m.To == keys[i] {
				earlier = append(earlier, m.From)
			}
		}
		for _, key := range earlier {
			if !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}
	return keys, nil
}

// latestKey follows a key's replacements and the moves of its account. It uses each move once, so a cycle ends.
func latestKey(ctx context.Context, r txn.Reader, key nostr.PubKey, moves []account.Move) (nostr.PubKey, error) {
	current, err := r.CurrentKey(ctx, key)
	i := slices.IndexFunc(moves, func(m account.Move) bool { return m.From == current })
	if err != nil || i < 0 {
		return current, err
	}
	return latestKey(ctx, r, moves[i].To, slices.Concat(moves[:i], moves[i+1:]))
}

// read calls fn without locks, with the keys of the person that q selects.
func (s *Server) read(ctx context.Context, q api.PersonQuery, fn func(txn.Reader, []nostr.PubKey) error) error {
	community, err := s.Communities.Resolve(ctx, api.CommunityRef{Host: q.Host})
	if err != nil {
		return err
	}
	return s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
		keys, err := keysOf(ctx, r, q.PubKey)
		if err != nil {
			return err
		}
		return fn(r, keys)
	})
}
