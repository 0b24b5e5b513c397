package company

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
)

const (
	// flushEvents is the number of events in one COPY.
	flushEvents = 20_000

	// sqlIndexes returns the statements that drop and recreate the large indexes, in the order of their creation.
	sqlIndexes = `
SELECT string_agg('DROP INDEX ' || indexrelid::regclass, ';'), array_agg(pg_get_indexdef(indexrelid) ||
    CASE WHEN EXISTS (SELECT FROM pg_attribute WHERE attrelid = indexrelid AND attstattarget = 0)
        THEN format('; ALTER INDEX %s ALTER COLUMN 1 SET STATISTICS 0', indexrelid::regclass) ELSE '' END
    ORDER BY indexrelid)
FROM pg_index WHERE NOT indisprimary AND NOT indisreplident
    AND indrelid = ANY ('{ingest.events, ingest.event_tags, ingest.replies, search.documents}'::regclass[])`

	// sqlArriveLive changes the imported events, because such events are never unread or resumed.
	sqlArriveLive = `UPDATE ingest.events SET imported = false, committed_at = to_timestamp(created_at) WHERE imported`

	// sqlFinishHistory lets everybody join on the first day. All but two have read their channels in the last
	// hours, and Typical has done so a day ago. Typical and Veteran have read the threads in which they replied.
	sqlFinishHistory = `
UPDATE commitlog.heads SET seq = %[1]d, version = version + 1;
UPDATE commitlog.cursors SET seq = %[1]d;
UPDATE ingest.reply_counts SET replies = replies + %[2]d, descendants = descendants + %[2]d WHERE id = '\x%[3]s';
UPDATE ingest.channel_members SET added_at = to_timestamp(%[4]d);
UPDATE ingest.community_members SET added_at = to_timestamp(%[4]d);
INSERT INTO ingest.read_positions (community_id, channel_id, arrived_at, seq, pubkey, root_id)
SELECT community_id, channel_id, %[5]d - CASE pubkey WHEN '\x%[6]s' THEN 86400 ELSE 50 * get_byte(pubkey, 0) END, 0,
    pubkey, ''
FROM ingest.channel_members WHERE pubkey NOT IN ('\x%[8]s', '\x%[9]s');
INSERT INTO ingest.read_positions (community_id, channel_id, arrived_at, seq, pubkey, root_id)
SELECT community_id, e.channel_id, max(r.created_at), max(e.seq), r.pubkey, r.root_id
FROM ingest.replies r JOIN ingest.events e USING (community_id, id) WHERE r.pubkey IN ('\x%[6]s', '\x%[7]s')
GROUP BY community_id, e.channel_id, r.pubkey, r.root_id`
)

// historyLoader writes the rows that ingest and search would write for a corpus.
type historyLoader struct {
	loader
	// channelIDs holds the surrogate keys by h value.
	channelIDs map[string]int64
	// longThread is the only root from an earlier day, and longReplies counts its new replies.
	longThread  nostr.ID
	longReplies int
}

// copyDays adds the days from first on, while no server runs. It builds the large indexes afterward.
func copyDays(ctx context.Context, conn *pgx.Conn, c *corpus.Corpus, first int, out io.Writer) error {
	l := &historyLoader{loader: loader{conn: conn, rows: map[string][][]any{}}, longThread: c.LongThread().ID}
	var salt []byte
	err := conn.QueryRow(ctx, `
SELECT id, index_salt, seq, (SELECT json_object_agg(h, id) FROM ingest.channels)
FROM ingest.communities JOIN commitlog.heads ON community_id = id`).Scan(&l.community, &salt, &l.seq, &l.channelIDs)
	if err != nil {
		return err
	}
	l.salt = commitlog.Salt(salt)
	var drop string
	var statements []string
	if err := conn.QueryRow(ctx, sqlIndexes).Scan(&drop, &statements); err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, drop+"; SET maintenance_work_mem = '1GB'; "+sqlArriveLive); err != nil {
		return err
	}
	if err := l.addDays(ctx, c, first, out); err != nil {
		return err
	}
	fmt.Fprintln(out, "building the indexes")
	finish := fmt.Sprintf(sqlFinishHistory, l.seq, l.longReplies, l.longThread, c.Start(0), c.End,
		c.Keys[corpus.Typical], c.Keys[corpus.Veteran], c.Keys[corpus.Owner], c.Keys[corpus.Absent])
	// Without indexes, the vacuum reads only the tables. It also marks the rows as committed for the builds.
	statements = slices.Concat([]string{"VACUUM FREEZE"}, statements,
		[]string{finish, sqlPlaceThreads, "VACUUM FULL ingest.replies, ingest.reply_counts", "ANALYZE"})
	for _, statement := range statements {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return fmt.Errorf("%.80s: %w", statement, err)
		}
	}
	return nil
}

func (l *historyLoader) addDays(ctx context.Context, c *corpus.Corpus, first int, out io.Writer) error {
	flushed := l.seq
	for day := first; day < c.Days; day++ {
		l.addDay(c.Events(day))
		if l.seq-flushed < flushEvents {
			continue
		}
		if err := l.flush(ctx); err != nil {
			return err
		}
		if l.seq/500_000 > flushed/500_000 {
			fmt.Fprintf(out, "copied %d of %d days\n", day+1, c.Days)
		}
		flushed = l.seq
	}
	return l.flush(ctx)
}

func (l *historyLoader) addDay(events []*corpus.Event) {
	replies := map[*corpus.Event]int{}
	for _, e := range events {
		m := message{Event: *e}
		channel := l.channelIDs[e.Channel.ID]
		var mentions []int64
		for tag := range e.Tags.All("p") {
			mentions = append(mentions, commitlog.IndexKey(l.salt, 'p', tag.Value())&^commitlog.ChannelMask|channel)
		}
		l.append(e.Event, channel, m.isReply(), mentions...)
		if m.isMessage() {
			l.addDocument(e, channel)
		}
		switch {
		case e.Kind == nostr.KindReaction:
			l.add("ingest.reactions target_id pubkey emoji id", e.Parent.ID[:], e.PubKey[:], []byte(e.Content), e.ID[:])
		case m.isReply():
			l.add("ingest.replies id root_id parent_id depth broadcast pubkey created_at",
				e.ID[:], e.Parent.ID[:], e.Parent.ID[:], 1, false, e.PubKey[:], e.CreatedAt)
			replies[e.Parent]++
		}
	}
	for root, n := range replies {
		if root.ID == l.longThread {
			l.longReplies += n
		} else {
			l.add("ingest.reply_counts id replies descendants summary_at", root.ID[:], n, n, events[len(events)-1].CreatedAt)
		}
	}
}

// addDocument follows search's package fulltext, as far as the corpus needs it.
func (l *historyLoader) addDocument(e *corpus.Event, channel int64) {
	var edit []byte
	if e.Edit != nil {
		edit = e.Edit.ID[:]
	}
	words := wordsOf(e.Text()) + " "
	if strings.Contains(e.Text(), "https://") {
		words = " !has:link" + words
	}
	l.add("search.documents ord seq channel_id kind author edit_id words", commitlog.Ord(e.CreatedAt, e.ID), l.seq,
		channel, int(e.Kind), int32(commitlog.AuthorKey(e.PubKey)>>32), edit, words)
}
