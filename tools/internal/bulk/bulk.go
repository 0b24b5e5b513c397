// Package bulk writes the rows that ingest and search would write for a community's history. It uses COPY, which
// takes a fraction of the CPU time of publishing or importing the events. No server may run meanwhile.
package bulk

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
)

// FlushEvents is a good number of events for one call of [Writer.Flush].
const FlushEvents = 20_000

// sqlIndexes returns the statements that drop and recreate the large indexes, in the order of their creation.
const sqlIndexes = `
SELECT string_agg('DROP INDEX ' || indexrelid::regclass, ';'), array_agg(pg_get_indexdef(indexrelid) ||
    CASE WHEN EXISTS (SELECT FROM pg_attribute WHERE attrelid = indexrelid AND attstattarget = 0)
        THEN format('; ALTER INDEX %s ALTER COLUMN 1 SET STATISTICS 0', indexrelid::regclass) ELSE '' END
    ORDER BY indexrelid)
FROM pg_index WHERE NOT indisprimary AND NOT indisreplident
    AND indrelid = ANY ('{ingest.events, ingest.event_tags, ingest.replies, search.documents}'::regclass[])`

// WithoutIndexes drops the large indexes, calls load, and builds the indexes again.
func WithoutIndexes(ctx context.Context, conn *pgx.Conn, load func() error) error {
	var drop string
	var create []string
	if err := conn.QueryRow(ctx, sqlIndexes).Scan(&drop, &create); err != nil {
		return err
	}
	if err := Exec(ctx, conn, drop, "SET maintenance_work_mem = '1GB'"); err != nil {
		return err
	}
	if err := load(); err != nil {
		return err
	}
	// Without indexes, the vacuum reads only the tables. It also marks the rows as committed for the builds.
	return Exec(ctx, conn, append([]string{"VACUUM FREEZE"}, create...)...)
}

// Exec runs each statement in a transaction of its own, and stops at the first error.
func Exec(ctx context.Context, conn *pgx.Conn, statements ...string) error {
	for _, statement := range statements {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return fmt.Errorf("%.80s: %w", statement, err)
		}
	}
	return nil
}

// Writer queues the rows of one community.
type Writer struct {
	// Seq is the position of the last event. The caller must finally move the log's head and cursors to it.
	Seq int64
	// ChannelIDs holds the surrogate keys of the channels that existed at Open, by h value.
	ChannelIDs map[string]int64
	Community  tenant.ID

	conn   *pgx.Conn
	salt   commitlog.Salt
	tables []string // each is a name and its columns, in the order of the foreign keys
	rows   map[string][][]any
}

// Open returns a Writer for the community that has a channel with the given h value. If that is empty, the
// database must have only one community.
func Open(ctx context.Context, conn *pgx.Conn, channel string) (*Writer, error) {
	w := &Writer{conn: conn, rows: map[string][][]any{}}
	var salt []byte
	err := conn.QueryRow(ctx, `
SELECT c.id, index_salt, seq,
    (SELECT coalesce(json_object_agg(h, id), '{}') FROM ingest.channels WHERE community_id = c.id)
FROM ingest.communities c JOIN commitlog.heads ON community_id = id
WHERE $1 = '' OR c.id IN (SELECT community_id FROM ingest.channels WHERE h = $1)`,
		channel).Scan(&w.Community, &salt, &w.Seq, &w.ChannelIDs)
	if err != nil {
		return nil, fmt.Errorf("find the community: %w", err)
	}
	w.salt = commitlog.Salt(salt)
	return w, nil
}

// Add queues a row. table is a name and the columns other than community_id.
func (w *Writer) Add(table string, row ...any) {
	if _, known := w.rows[table]; !known {
		w.tables = append(w.tables, table)
	}
	w.rows[table] = append(w.rows[table], append([]any{w.Community}, row...))
}

// Flush writes the queued rows.
func (w *Writer) Flush(ctx context.Context) error {
	for _, table := range w.tables {
		names := strings.Fields(table)
		columns := append([]string{"community_id"}, names[1:]...)
		_, err := w.conn.CopyFrom(ctx, strings.Split(names[0], "."), columns, pgx.CopyFromRows(w.rows[table]))
		if err != nil {
			return fmt.Errorf("load %s: %w", names[0], err)
		}
		w.rows[table] = nil
	}
	return nil
}

// Append adds ev to the log, as if it had arrived when it was created. channel is a surrogate key, or nil. tagKeys
// holds any keys that ev has in addition to those of its tags.
func (w *Writer) Append(ev *nostr.Event, channel any, inThread bool, tagKeys ...int64) {
	w.Seq++
	raw := ev.AppendJSON(nil)
	ord := commitlog.Ord(ev.CreatedAt, ev.ID)
	for _, tag := range ev.Tags {
		if tag[0] != "h" {
			tagKeys = append(tagKeys, commitlog.IndexKey(w.salt, tag[0][0], tag[1]))
		}
	}
	slices.Sort(tagKeys)
	for _, key := range tagKeys {
		w.Add("ingest.event_tags key ord seq kind", key, ord, w.Seq, int(ev.Kind))
	}
	w.Add("ingest.events seq ord author_key created_at committed_at channel_id kind size in_thread imported id pubkey "+
		"tag_keys body", w.Seq, ord, commitlog.AuthorKey(ev.PubKey), ev.CreatedAt, time.Unix(ev.CreatedAt, 0), channel,
		int(ev.Kind), len(raw), inThread, false, ev.ID[:], ev.PubKey[:], tagKeys, commitlog.Pack(raw))
}

// AddMessage appends a message. root is the ID of its thread's first message, or zero.
func (w *Writer) AddMessage(ev *nostr.Event, channel int64, root nostr.ID) {
	var mentions []int64
	for tag := range ev.Tags.All("p") { // see commitlog.ChannelMask
		mentions = append(mentions, commitlog.IndexKey(w.salt, 'p', tag.Value())&^commitlog.ChannelMask|channel)
	}
	w.Append(ev, channel, !root.IsZero(), mentions...)
	if !root.IsZero() {
		w.Add("ingest.replies id root_id parent_id depth broadcast pubkey created_at arrived_at seq",
			ev.ID[:], root[:], root[:], 1, false, ev.PubKey[:], ev.CreatedAt, ev.CreatedAt, w.Seq)
	}
}

// AddDocument adds the last event to the search index, as far as simulated text needs the rules of search's package
// fulltext. edit is the event's latest edit, or nil.
func (w *Writer) AddDocument(ev *nostr.Event, channel int64, edit *nostr.Event) {
	text := ev.Content
	var editID []byte
	if edit != nil {
		text = edit.Content
		editID = edit.ID[:]
	}
	words := Words(text) + " "
	if strings.Contains(text, "https://") {
		words = " !has:link" + words
	}
	w.Add("search.documents ord seq channel_id kind author edit_id words", commitlog.Ord(ev.CreatedAt, ev.ID), w.Seq,
		channel, int(ev.Kind), int32(commitlog.AuthorKey(ev.PubKey)>>32), editID, words)
}

// Words returns the words of text in lower case, with a space on both sides of each.
func Words(text string) string {
	separates := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	return " " + strings.Join(strings.FieldsFunc(strings.ToLower(text), separates), " ") + " "
}

// AddReaction appends a reaction to an event.
func (w *Writer) AddReaction(ev *nostr.Event, channel int64, target nostr.ID) {
	w.Append(ev, channel, false)
	w.Add("ingest.reactions target_id pubkey emoji id", target[:], ev.PubKey[:], []byte(ev.Content), ev.ID[:])
}

// Thread is a message that can have replies.
type Thread struct {
	Root *nostr.Event
	// Channel is a surrogate key, and Seq is the root's position.
	Channel, Seq int64
	Replies      int
}

// AddSummary writes the count of a thread's replies as of the time at, unless it has none.
func (w *Writer) AddSummary(t Thread, at int64) {
	if t.Replies > 0 {
		w.Add("ingest.reply_counts id replies descendants summary_at channel_id arrived_at seq",
			t.Root.ID[:], t.Replies, t.Replies, at, t.Channel, t.Root.CreatedAt, t.Seq)
	}
}
