package retention

import (
	"context"
	"encoding/hex"
	"fmt"
	"iter"
	"maps"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
)

// readPage is the number of rows per query.
const readPage = 1000

const (
	// Index: events_time.
	sqlEvents = `
SELECT ord, created_at, id, kind, coalesce(channel_id, 0), CASE WHEN $4 THEN body END FROM ingest.events
WHERE community_id = $1 AND ord <= $2 AND (ord < $2 OR id > $3)
ORDER BY ord DESC, id LIMIT $5`

	// Index: blobs_pkey.
	sqlFiles = `
SELECT sha256, size, signed_at FROM media.blob_ages
WHERE community_id = $1 AND sha256 > $2 AND signed_at < $3 ORDER BY sha256 LIMIT $4`

	// Index: heads_pkey.
	sqlHorizon = `SELECT seq FROM commitlog.heads WHERE community_id = $1`

	// Returns the text that can refer to a file without the survey having seen it: the settings, and
	// the events after position $2. The settings contain no zero byte, so they unpack to themselves.
	// Index: events_pkey.
	sqlNewReferences = `
SELECT convert_to(icon || ' ' || description, 'UTF8') FROM ingest.communities WHERE id = $1
UNION ALL SELECT convert_to(concat_ws(' ', picture, banner, about, topic, purpose), 'UTF8')
    FROM ingest.channels WHERE community_id = $1
UNION ALL SELECT body FROM ingest.events WHERE community_id = $1 AND seq > $2`
)

// event is a row of sqlEvents.
type event struct {
	ord, createdAt, channel int64
	id                      []byte
	kind                    nostr.Kind
	raw                     eventlog.JSON
}

// scanFrom returns the start of a scan of the events created up to the given time, in Unix seconds.
func scanFrom(until int64) *event {
	_, high := eventlog.OrdRange(0, until)
	return &event{ord: high, id: []byte{}}
}

// scanPage reads the events that follow e into it, newest first, and calls visit after each one.
func (s *Server) scanPage(ctx context.Context, p *policy, e *event, raw bool, visit func()) (more bool, err error) {
	rows, _ := s.DB.Pool.Query(ctx, sqlEvents, p.community, e.ord, e.id, raw, readPage)
	tag, err := pgx.ForEachRow(rows, []any{&e.ord, &e.createdAt, &e.id, &e.kind, &e.channel, &e.raw}, func() error {
		visit()
		return nil
	})
	if err != nil {
		return false, fmt.Errorf("scan events: %w", err)
	}
	return tag.RowsAffected() == readPage, nil
}

type file struct {
	size, uploadedAt int64
	expired          bool
}

// findings describes what a policy deletes.
type findings struct {
	*policy

	events  int64
	files   map[blossom.Hash]*file
	horizon int64 // the events after this seq may have added references to files
}

// survey finds what has expired, without changing anything. A file has expired if nothing that
// remains contains its hash, and it is older than the period of the community or of an expired
// event that contains its hash.
func (s *Server) survey(ctx context.Context, p *policy) (*findings, error) {
	f := &findings{policy: p, files: map[blossom.Hash]*file{}}
	err := s.DB.WithConn(ctx, func(conn *pgx.Conn) error { return f.loadOldFiles(ctx, conn) })
	if err != nil {
		return nil, fmt.Errorf("list old files: %w", err)
	}
	e := scanFrom(p.latestCutoff())
	if len(f.files) > 0 {
		e = scanFrom(eventlog.MaxCreatedAt)
	}
	for more := true; more; {
		if more, err = s.scanPage(ctx, p, e, len(f.files) > 0, func() { f.add(e) }); err != nil {
			return nil, err
		}
	}
	maps.DeleteFunc(f.files, func(_ blossom.Hash, old *file) bool { return !old.expired })
	return f, s.DB.WithConn(ctx, func(conn *pgx.Conn) error { return f.refresh(ctx, conn) })
}

func (f *findings) loadOldFiles(ctx context.Context, conn *pgx.Conn) error {
	for hash := []byte{}; ; {
		var size, at int64
		rows, _ := conn.Query(ctx, sqlFiles, f.community, hash, f.latestCutoff(), readPage)
		tag, err := pgx.ForEachRow(rows, []any{&hash, &size, &at}, func() error {
			f.files[blossom.Hash(hash)] = &file{size: size, uploadedAt: at, expired: at < f.cutoff(0)}
			return nil
		})
		if err != nil {
			return err
		}
		if tag.RowsAffected() < readPage {
			return conn.QueryRow(ctx, sqlHorizon, f.community).Scan(&f.horizon)
		}
	}
}

func (f *findings) add(e *event) {
	if !f.expires(e) {
		f.keepFiles(e.raw)
		return
	}
	f.events++
	for hash := range hashes(e.raw) {
		if old := f.files[hash]; old != nil && old.uploadedAt < f.cutoff(e.channel) {
			old.expired = true
		}
	}
}

func (f *findings) keepFiles(text []byte) {
	for hash := range hashes(text) {
		delete(f.files, hash)
	}
}

// refresh keeps the files that have gained a reference since the horizon, and advances it.
func (f *findings) refresh(ctx context.Context, conn *pgx.Conn) error {
	if len(f.files) == 0 {
		return nil
	}
	var next int64
	if err := conn.QueryRow(ctx, sqlHorizon, f.community).Scan(&next); err != nil {
		return fmt.Errorf("read end of log: %w", err)
	}
	var text eventlog.JSON
	rows, _ := conn.Query(ctx, sqlNewReferences, f.community, f.horizon)
	if _, err := pgx.ForEachRow(rows, []any{&text}, func() error {
		f.keepFiles(text)
		return nil
	}); err != nil {
		return fmt.Errorf("find new file references: %w", err)
	}
	f.horizon = next
	return nil
}

// hashes yields the last 64 digits of each run of at least that many hex digits. A run is longer
// if the hash follows an escape such as %2F.
func hashes(text []byte) iter.Seq[blossom.Hash] {
	return func(yield func(blossom.Hash) bool) {
		var hash blossom.Hash
		start := 0
		for end := 0; end <= len(text); end++ {
			if end < len(text) && isHex(text[end]) {
				continue
			}
			if from := end - hex.EncodedLen(len(hash)); from >= start {
				_, _ = hex.Decode(hash[:], text[from:end]) // the digits are valid
				if !yield(hash) {
					return
				}
			}
			start = end + 1
		}
	}
}

func isHex(c byte) bool { return '0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F' }
