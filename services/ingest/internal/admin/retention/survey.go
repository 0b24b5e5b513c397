package retention

import (
	"context"
	"encoding/hex"
	"fmt"
	"iter"
	"maps"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

// ReadPage is the number of rows per query.
const ReadPage = 1000

type eventsArgs struct {
	Community tenant.ID
	Ord       int64
	ID        []byte
	Raw       bool
	Limit     int
}

type eventRow struct {
	Ord, CreatedAt, ChannelID int64
	ID                        []byte
	Kind                      nostr.Kind
	Body                      commitlog.JSON
}

var sqlEvents = stmt.Query[eventsArgs, eventRow](`
SELECT ord, created_at, id, kind, coalesce(channel_id, 0) AS channel_id, CASE WHEN @raw THEN body END AS body FROM (
    SELECT * FROM ingest.events
    WHERE community_id = @community AND public.whole_community(community_id) AND ord <= @ord
        AND (ord < @ord OR id > @id)
    ORDER BY ord DESC FETCH FIRST (@limit) ROWS WITH TIES
) AS page ORDER BY ord DESC, id LIMIT @limit`, stmt.Uses("events_time"))

type filesArgs struct {
	Community    tenant.ID
	Hash         []byte
	LatestCutoff int64
	Limit        int
}

type fileRow struct {
	SHA256         blossom.Hash
	Size, SignedAt int64
}

var sqlFiles = stmt.Query[filesArgs, fileRow](`
SELECT sha256, size, signed_at FROM media.blob_ages
WHERE community_id = @community AND sha256 > @hash AND signed_at < @latest_cutoff ORDER BY sha256 LIMIT @limit`,
	stmt.Uses("blobs_pkey", "uploads_pkey"))

var sqlHorizon = stmt.Query1[tenant.ID, int64](`SELECT seq FROM commitlog.heads WHERE community_id = $1`)

// sqlNewReferences returns the text that can refer to a file without the survey having seen it: the
// settings, and the events after position $2. The settings contain no zero byte, so they unpack to
// themselves.
var sqlNewReferences = stmt.Query2[tenant.ID, int64, commitlog.JSON](`
SELECT convert_to(setting, 'UTF8') FROM (`+events.FileSettings+`) AS s
UNION ALL SELECT body FROM ingest.events WHERE community_id = $1 AND seq > $2`, stmt.Uses("events_pkey"),
	stmt.ScansCommunity("channels"))

// event is a row of sqlEvents.
type event struct {
	ord, createdAt, channel int64
	id                      []byte
	kind                    nostr.Kind
	raw                     commitlog.JSON
}

// scanFrom returns the start of a scan of the events created up to the given time, in Unix seconds.
func scanFrom(until int64) *event {
	_, high := commitlog.OrdRange(0, until)
	return &event{ord: high, id: []byte{}}
}

// scanPage reads the events that follow e into it, newest first, and calls visit after each one.
func (s *Server) scanPage(ctx context.Context, p *policy, e *event, raw bool, visit func()) (more bool, err error) {
	args := eventsArgs{Community: p.community, Ord: e.ord, ID: e.id, Raw: raw, Limit: ReadPage}
	read := 0
	err = sqlEvents(args).Each(ctx, s.DB.Pool, func(row eventRow) error {
		read++
		*e = event{ord: row.Ord, createdAt: row.CreatedAt, channel: row.ChannelID, id: row.ID, kind: row.Kind, raw: row.Body}
		visit()
		return nil
	})
	if err != nil {
		return false, fmt.Errorf("scan events: %w", err)
	}
	return read == ReadPage, nil
}

type file struct {
	size, uploadedAt int64
	expired          bool
}

// findings describes what a policy deletes.
type findings struct {
	*policy

	events  int64
	counted bool // the survey has seen all events, so events is their total
	files   map[blossom.Hash]*file
	horizon int64 // the events after this seq may have added references to files
}

// pageRunner calls page, and returns its error or one of its own.
type pageRunner func(ctx context.Context, page func() error) error

// survey finds what has expired, without changing anything. A file has expired if nothing that
// remains contains its hash, and it is older than the period of the community or of an expired
// event that contains its hash.
//
// Unless count is set, the survey stops as soon as it has no old file left to decide on. It reads each
// page inside a call to run.
func (s *Server) survey(ctx context.Context, p *policy, count bool, run pageRunner) (*findings, error) {
	f := &findings{policy: p, files: map[blossom.Hash]*file{}}
	err := s.DB.WithConn(ctx, func(conn *pgx.Conn) error { return f.loadOldFiles(ctx, conn) })
	if err != nil {
		return nil, fmt.Errorf("list old files: %w", err)
	}
	e := scanFrom(p.latestCutoff())
	if len(f.files) > 0 {
		e = scanFrom(commitlog.MaxCreatedAt)
	}
	for !f.counted && (count || len(f.files) > 0) {
		if err := run(ctx, func() error {
			more, err := s.scanPage(ctx, p, e, len(f.files) > 0, func() { f.add(e) })
			f.counted = !more
			return err
		}); err != nil {
			return nil, err
		}
	}
	maps.DeleteFunc(f.files, func(_ blossom.Hash, old *file) bool { return !old.expired })
	return f, s.DB.WithConn(ctx, func(conn *pgx.Conn) error { return f.refresh(ctx, conn) })
}

func (f *findings) loadOldFiles(ctx context.Context, conn *pgx.Conn) error {
	for hash := []byte{}; ; {
		args := filesArgs{Community: f.community, Hash: hash, LatestCutoff: f.latestCutoff(), Limit: ReadPage}
		rows, err := sqlFiles(args).All(ctx, conn)
		if err != nil {
			return err
		}
		for _, row := range rows {
			f.files[row.SHA256] = &file{size: row.Size, uploadedAt: row.SignedAt, expired: f.isPastPeriod(row.SignedAt, 0)}
			hash = row.SHA256[:]
		}
		if len(rows) < ReadPage {
			return sqlHorizon(f.community).Scan(ctx, conn, &f.horizon)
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
		if old := f.files[hash]; old != nil && f.isPastPeriod(old.uploadedAt, e.channel) {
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
	if err := sqlHorizon(f.community).Scan(ctx, conn, &next); err != nil {
		return fmt.Errorf("read end of log: %w", err)
	}
	if err := sqlNewReferences(f.community, f.horizon).Each(ctx, conn, func(text commitlog.JSON) error {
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
