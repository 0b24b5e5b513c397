package company

import (
	"context"
	"fmt"
	"io"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
	"github.com/apiary-relay/apiary/tools/internal/bulk"
)

const (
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

// sqlPlaceThreads gives the imported replies and threads the positions of live ones in arrival order. The
// settings make Postgres look up each row by its key, although the new tables have no statistics.
const sqlPlaceThreads = `
SET enable_seqscan = off; SET jit = off;
UPDATE ingest.replies r SET (arrived_at, seq) = (
    SELECT ingest.arrival(e.created_at, e.committed_at, e.imported), e.seq
    FROM ingest.events e WHERE e.community_id = r.community_id AND e.id = r.id);
UPDATE ingest.reply_counts c SET (channel_id, arrived_at, seq) = (
    SELECT e.channel_id, ingest.arrival(e.created_at, e.committed_at, e.imported), e.seq
    FROM ingest.events e WHERE e.community_id = c.community_id AND e.id = c.id)
WHERE c.descendants > 0;
RESET enable_seqscan; RESET jit`

// historyLoader writes the rows that ingest and search would write for a corpus.
type historyLoader struct {
	*bulk.Writer
	// longThread is the only root from an earlier day, and longReplies counts its new replies.
	longThread  nostr.ID
	longReplies int
}

// copyDays adds the days from first on, while no server runs. It builds the large indexes afterward.
func copyDays(ctx context.Context, conn *pgx.Conn, c *corpus.Corpus, first int, out io.Writer) error {
	w, err := bulk.Open(ctx, conn, "")
	if err != nil {
		return err
	}
	l := &historyLoader{Writer: w, longThread: c.LongThread().ID}
	err = bulk.WithoutIndexes(ctx, conn, func() error {
		if err := bulk.Exec(ctx, conn, sqlArriveLive); err != nil {
			return err
		}
		return l.addDays(ctx, c, first, out)
	})
	if err != nil {
		return err
	}
	finish := fmt.Sprintf(sqlFinishHistory, l.Seq, l.longReplies, l.longThread, c.Start(0), c.End,
		c.Keys[corpus.Typical], c.Keys[corpus.Veteran], c.Keys[corpus.Owner], c.Keys[corpus.Absent])
	return bulk.Exec(ctx, conn, finish, sqlPlaceThreads, "VACUUM FULL ingest.replies, ingest.reply_counts", "ANALYZE")
}

func (l *historyLoader) addDays(ctx context.Context, c *corpus.Corpus, first int, out io.Writer) error {
	flushed := l.Seq
	for day := first; day < c.Days; day++ {
		l.addDay(c.Events(day))
		if l.Seq-flushed < bulk.FlushEvents {
			continue
		}
		if err := l.Flush(ctx); err != nil {
			return err
		}
		if l.Seq/500_000 > flushed/500_000 {
			fmt.Fprintf(out, "copied %d of %d days\n", day+1, c.Days)
		}
		flushed = l.Seq
	}
	fmt.Fprintln(out, "building the indexes")
	return l.Flush(ctx)
}

func (l *historyLoader) addDay(events []*corpus.Event) {
	threads := map[nostr.ID]*bulk.Thread{}
	for _, e := range events {
		channel := l.ChannelIDs[e.Channel.ID]
		switch m := (message{Event: *e}); {
		case e.Kind == nostr.KindReaction:
			l.AddReaction(e.Event, channel, e.Parent.ID)
			continue
		case !m.isMessage():
			l.Append(e.Event, channel, false)
			continue
		case !m.isReply():
			l.AddMessage(e.Event, channel, nostr.ID{})
			threads[e.ID] = &bulk.Thread{Root: e.Event, Channel: channel, Seq: l.Seq}
		case e.Parent.ID == l.longThread:
			l.AddMessage(e.Event, channel, e.Parent.ID)
			l.longReplies++
		default:
			l.AddMessage(e.Event, channel, e.Parent.ID)
			threads[e.Parent.ID].Replies++
		}
		var edit *nostr.Event
		if e.Edit != nil {
			edit = e.Edit.Event
		}
		l.AddDocument(e.Event, channel, edit)
	}
	for _, t := range threads {
		l.AddSummary(*t, events[len(events)-1].CreatedAt)
	}
}
