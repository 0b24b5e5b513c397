// Package store keeps audit logs in Postgres.
//
// Appends use optimistic concurrency: a writer reads the latest checkpoint, and then inserts its
// successor and a block of entries in one statement. No lock is held between round trips, so a
// frozen replica can neither block nor fork a log.
package store

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
)

// RelayLog is the community ID of the relay-wide log.
const RelayLog tenant.ID = 0

// cachedTips is the number of logs whose end a replica remembers.
const cachedTips = 4096

var (
	// ErrNotFound means that the community does not exist or is being deleted.
	ErrNotFound = fault.New(fault.NotFound, "community not found")
	// ErrCorrupt means that a log was modified outside the service.
	ErrCorrupt = errors.New("audit log is corrupt")
)

// Store reads and extends logs. It is safe for concurrent use, also across processes.
type Store struct {
	DB *pgxpool.Pool
	// Secret is combined with a salt in the database to derive each log's signing key. It may be
	// empty.
	Secret []byte
	// OnAppend, if set, is called with the entries of each committed append.
	OnAppend func(context.Context, []auditlog.Entry)

	tips limit.Cache[tenant.ID, tip] // the result of this replica's last append to each log
}

// New returns a Store with the given DB and Secret.
func New(db *pgxpool.Pool, secret []byte) *Store {
	tips, _ := lru.New[tenant.ID, tip](cachedTips) // the size is valid
	return &Store{DB: db, Secret: secret, tips: tips}
}

// Log is one community's log as of its latest checkpoint.
type Log struct {
	auditlog.Status
	Name string
	Size int64

	db        stmt.DB
	community tenant.ID
	signer    note.Signer
	epoch     int64 // postgres.Epoch at load time
	unsigned  bool  // there are entries after the latest checkpoint
	expired   int64 // set by Verify: the entries below it have signed times before the cutoff
}

type logRow struct {
	LogName, Note      string
	KeySalt            []byte // nil if the log has not been created
	Size, First, Epoch int64
	Unsigned           bool
}

var sqlLoad = stmt.Query1[tenant.ID, logRow](`
SELECT c.log_name, l.key_salt, coalesce(head.size, 0) AS size, coalesce(head.note, '') AS note,
    coalesce((SELECT pruned_before FROM audit.blocks
        WHERE community_id = $1 AND pruned_before IS NOT NULL ORDER BY first_seq DESC LIMIT 1), 0) AS first,
    coalesce((SELECT size FROM audit.blocks WHERE community_id = $1 ORDER BY first_seq DESC LIMIT 1), 0)
        > coalesce(head.size, 0) AS unsigned,
    `+postgres.Epoch+` AS epoch
FROM audit.communities c
LEFT JOIN audit.logs l ON l.community_id = c.id
LEFT JOIN (SELECT size, note FROM audit.checkpoints WHERE community_id = $1 ORDER BY first_hash DESC LIMIT 1) head
    ON true
WHERE c.id = $1`, stmt.Uses("blocks_pkey", "blocks_pruned", "checkpoints_pkey"))

var sqlCreate = stmt.Exec2[tenant.ID, []byte](`
INSERT INTO audit.logs SELECT id, $2 FROM audit.communities WHERE id = $1 ON CONFLICT DO NOTHING`)

// load reads a log's latest checkpoint without verifying it. It creates the log on first use.
func (s *Store) load(ctx context.Context, community tenant.ID) (*Log, error) {
	return loadLog(ctx, s.DB, s.Secret, community)
}

func loadLog(ctx context.Context, db stmt.DB, secret []byte, community tenant.ID) (*Log, error) {
	row, err := sqlLoad(community).One(ctx, db)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, ErrNotFound
	case err != nil:
		return nil, fmt.Errorf("read checkpoint: %w", err)
	case row.KeySalt == nil:
		if _, err := sqlCreate(community, []byte(rand.Text())).Exec(ctx, db); err != nil {
			return nil, fmt.Errorf("create log: %w", err)
		}
		return loadLog(ctx, db, secret, community)
	}
	l := &Log{Name: row.LogName, Size: row.Size, db: db, community: community, epoch: row.Epoch}
	l.Note = row.Note
	l.First = row.First
	l.unsigned = row.Unsigned
	if l.signer, l.Key, err = deriveKey(secret, row.KeySalt, l.Name); err != nil {
		return nil, fmt.Errorf("derive signing key: %w", err)
	}
	if l.Size == 0 {
		l.Note, err = l.sign(&auditlog.Frontier{})
	}
	return l, err
}

func deriveKey(secret, salt []byte, name string) (signer note.Signer, public string, err error) {
	seed, err := hkdf.Key(sha256.New, secret, salt, "audit checkpoint "+name, sha256.Size)
	if err != nil {
		return nil, "", err
	}
	private, public, err := note.GenerateKey(bytes.NewReader(seed), name)
	if err != nil {
		return nil, "", err
	}
	signer, err = note.NewSigner(private)
	return signer, public, err
}

func (l *Log) sign(tree *auditlog.Frontier) (string, error) {
	return auditlog.Checkpoint{Log: l.Name, Size: tree.Size, Root: tree.Root()}.Sign(l.signer)
}

// Open returns a community's log, or ErrNotFound. If the latest checkpoint was not signed with the
// current key, it first appends an auditlog.LogResigned entry.
func (s *Store) Open(ctx context.Context, community tenant.ID) (*Log, error) {
	l, err := s.load(ctx, community)
	if err != nil {
		return nil, err
	}
	if _, err := l.Open(); err != nil {
		if err := s.Append(ctx, community); err != nil {
			return nil, err
		}
		if l, err = s.load(ctx, community); err != nil {
			return nil, err
		}
	}
	// A checkpoint that is served and then lost in a failover would look like tampering.
	return l, postgres.AwaitReplication(ctx, s.DB, l.epoch)
}

var sqlCommunities = stmt.Query0[tenant.ID](`SELECT id FROM audit.communities ORDER BY id`, stmt.Scans("communities"))

// Communities lists the IDs of all logs, including RelayLog.
func (s *Store) Communities(ctx context.Context) ([]tenant.ID, error) {
	ids, err := sqlCommunities().All(ctx, s.DB)
	if err != nil {
		return nil, fmt.Errorf("list communities: %w", err)
	}
	return ids, nil
}

var sqlHashes = stmt.Query2[tenant.ID, []int64, []byte](`
SELECT string_agg((
    SELECT substring(hashes FROM (index - first_hash)::integer * 32 + 1 FOR 32) FROM audit.checkpoints
    WHERE community_id = $1 AND first_hash <= index ORDER BY first_hash DESC LIMIT 1), '' ORDER BY n)
FROM unnest($2::bigint[]) WITH ORDINALITY AS wanted (index, n)`, stmt.Uses("checkpoints_pkey"))

// Hashes returns a reader for the nodes of the log's Merkle tree, including those of pruned
// entries.
func (l *Log) Hashes(ctx context.Context) tlog.HashReaderFunc {
	return func(indexes []int64) ([]tlog.Hash, error) {
		data, err := sqlHashes(l.community, indexes).One(ctx, l.db)
		if err != nil {
			return nil, fmt.Errorf("read tree hashes: %w", err)
		}
		if len(data) != len(indexes)*tlog.HashSize {
			return nil, fmt.Errorf("%w: tree hashes are missing", ErrCorrupt)
		}
		hashes := make([]tlog.Hash, len(indexes))
		for i := range hashes {
			hashes[i] = tlog.Hash(data[i*tlog.HashSize:])
		}
		return hashes, nil
	}
}

// frontier returns the right edge of the tree of the first size entries.
func (l *Log) frontier(ctx context.Context, size int64) (auditlog.Frontier, error) {
	hashes, err := tlog.ProveRecord(size+1, size, l.Hashes(ctx))
	return auditlog.Frontier{Size: size, Hashes: hashes}, err
}
