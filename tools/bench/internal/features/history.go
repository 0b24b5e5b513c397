package features

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/slackexport"
	"github.com/apiary-relay/apiary/tools/internal/summary"
	"github.com/apiary-relay/apiary/tools/internal/wait"
)

const (
	authors  = 10
	channels = 20
	// The messages are from between these times ago, in seconds. All are older than the retention period.
	oldest = 730 * 24 * 60 * 60
	newest = 60 * 24 * 60 * 60

	isImported = `kind = 9 AND imported`
	restoring  = "pg_restore -j2"
)

// history measures the life of the given number of messages, from their import to their deletion.
func (r *run) history(ctx context.Context, messages int) {
	input := fmt.Sprintf("%d messages", messages)
	source := sim.NewKey()
	leaver := sim.NewKey()
	r.check(writeEvents(r.path("events.jsonl"), messages, source, leaver))
	imported := r.time(ctx, r.server.PID, func() {
		r.operate(ctx, "import", host, "events.jsonl", "--widen-access", "--source-key", source.PubKey().String())
		r.awaitSearch(ctx, r.owner)
	})
	db := r.database("apiary")
	expect(r, "the number of imported messages", db.countImported(ctx), messages)
	copied, dump, restore := r.dumpAndRestore(ctx)
	r.record(ctx, operation{"Import of JSON Lines, with indexing", cpuTime, restoring, 0}, input, imported, restore)

	// The passphrase adds a second to a backup and to a restore.
	saved := r.time(ctx, r.server.PID, func() { r.operate(ctx, "backup", "relay.age") })
	r.record(ctx, operation{"Backup", cpuTime, "pg_dump", 0}, input, saved, dump)
	r.record(ctx, operation{"Restore until search is complete", wallTime, restoring, 4}, input, r.restore(ctx), restore)
	r.reindex(ctx, input, restore)

	key := leaver.PubKey()
	r.publish(ctx, sim.NewEvent(r.key, nostr.KindRelayAddMember, "", nostr.Tag{"p", key.String()}))
	erased := r.time(ctx, r.server.PID, func() { r.operate(ctx, "community", "erase", host, key.String(), "--yes") })
	left := messages - messages/authors
	expect(r, "the number of messages after an erasure", db.countImported(ctx), left)
	r.record(ctx, operation{"Erase a person", wallTime, "DELETE", 0}, fmt.Sprintf("%d messages", messages/authors),
		erased, copied.exec(ctx, `DELETE FROM ingest.events WHERE pubkey = $1`, key[:]))

	swept := r.expire(ctx, db)
	expect(r, "the number of messages after retention", db.countImported(ctx), 0)
	deleted := copied.exec(ctx, `DELETE FROM ingest.events WHERE `+isImported)
	r.record(ctx, operation{"Retention sweep", wallTime, "DELETE", 0}, fmt.Sprintf("%d messages", left), swept, deleted)
}

// writeEvents writes messages in open channels. The first and the last have corpus.RareWord.
func writeEvents(path string, messages int, source, leaver *nostr.SecretKey) error {
	file, err := os.Create(path) //nolint:gosec // a temporary file
	if err != nil {
		return err
	}
	w := bufio.NewWriter(file)
	for i := range channels {
		event := sim.NewEvent(source, nostr.KindChannelMetadata, "", nostr.Tag{"d", "channel-" + strconv.Itoa(i)})
		fmt.Fprintf(w, "%s\n", event.AppendJSON(nil))
	}
	keys := []*nostr.SecretKey{leaver}
	for len(keys) < authors {
		keys = append(keys, sim.NewKey())
	}
	random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // test data
	start := time.Now().Unix() - oldest
	for n := 0; n < messages && err == nil; n++ {
		event := &nostr.Event{
			Kind: nostr.KindChat, CreatedAt: start + int64(n)*(oldest-newest)/int64(messages), Content: sentence(random),
			Tags: nostr.Tags{{"h", "channel-" + strconv.Itoa(random.IntN(channels))}},
		}
		if n == 0 || n == messages-1 {
			event.Content += " " + corpus.RareWord
		}
		err = event.Sign(keys[n%authors])
		fmt.Fprintf(w, "%s\n", event.AppendJSON(nil))
	}
	return errors.Join(err, w.Flush(), file.Close())
}

// awaitSearch waits until a search finds both ends of the history, and is not marked as incomplete.
func (r *run) awaitSearch(ctx context.Context, user *sdk.Client) {
	r.await(ctx, func() error {
		found, err := user.Search(ctx, corpus.RareWord, 10)
		if r.check(err); found.Reindexing || len(found.Messages) != 2 {
			return fmt.Errorf("a search finds %d of 2 messages; reindexing: %t", len(found.Messages), found.Reindexing)
		}
		return nil
	})
}

// restore restores the backup into a new server. The cost has no CPU time of that server.
func (r *run) restore(ctx context.Context) cost {
	dir, err := local.TempDir()
	if err != nil {
		r.check(err)
		return cost{}
	}
	defer os.RemoveAll(dir)
	// A restore asks for a confirmation if the object store has no journal. An older build keeps none.
	const journal = "media/journal"
	err = os.CopyFS(filepath.Join(dir, "data", journal), os.DirFS(filepath.Join(r.server.DataDir(), journal)))
	if !errors.Is(err, os.ErrNotExist) {
		r.check(err)
	}
	var server *local.Server
	used := r.time(ctx, noServer, func() {
		r.apiary(ctx, "restore", "relay.age", "--data", filepath.Join(dir, "data"))
		if server, err = local.StartServerIn(ctx, dir, local.AnyCPU, r.binary, local.NoRateLimits...); err != nil {
			r.check(err)
			return
		}
		user := sdk.New(sdk.Config{URL: url("ws", server), Key: r.key})
		defer user.Close()
		// Bulk work yields to searches, so only the database is polled until the index is complete.
		r.databaseOf(server, "apiary").until(ctx, `SELECT NOT EXISTS (SELECT FROM search.rebuilds)`)
		r.awaitSearch(ctx, user)
	})
	if server != nil {
		r.check(server.Stop(ctx))
	}
	return used
}

// reindex rebuilds the search index twice: on an idle server, and while a person posts.
func (r *run) reindex(ctx context.Context, input string, restore cost) {
	alone := r.time(ctx, r.server.PID, func() { r.operate(ctx, "reindex", host) })
	r.awaitSearch(ctx, r.owner)
	r.record(ctx, operation{"Reindex", wallTime, restoring, 0}, input, alone, restore)

	channel := r.channel(ctx, "chat")
	// postUntil returns the 90th percentile, because a job that works in pages delays only some posts.
	postUntil := func(done func(posts int) bool) cost {
		var seconds []float64
		for !done(len(seconds)) && wait.Sleep(ctx, pollInterval) == nil {
			start := time.Now()
			r.publish(ctx, sdk.NewMessage(channel, "Hello"))
			seconds = append(seconds, time.Since(start).Seconds())
		}
		return cost{Wall: summary.Quantile(seconds, 0.9)}
	}
	idle := postUntil(func(posts int) bool { return posts == 50 })
	var finished atomic.Bool
	var job sync.WaitGroup
	job.Go(func() {
		r.operate(ctx, "reindex", host)
		finished.Store(true)
	})
	busy := postUntil(func(posts int) bool { return posts > 0 && finished.Load() })
	job.Wait()
	r.record(ctx, operation{"A post during a reindex, 90th percentile", wallTime, "an idle server", 0}, input, busy, idle)
}

// expire returns the cost of a retention sweep. It skips the week for which a new period waits.
func (r *run) expire(ctx context.Context, db database) cost {
	r.operate(ctx, "community", "retention", host, "30d")
	db.exec(ctx, `UPDATE ingest.communities SET retention_starts_at = NULL, retention_started_at = NULL,
		retention_due_at = public.confirmed_now() WHERE retention_days > 0`)
	const community = ` FROM ingest.communities WHERE retention_days > 0`
	db.until(ctx, `SELECT retention_due_at > public.confirmed_now()`+community)
	return r.time(ctx, r.server.PID, func() { db.until(ctx, `SELECT retention_started_at IS NULL`+community) })
}

// slackImport measures the import of a Slack export with the given number of messages.
func (r *run) slackImport(ctx context.Context, messages int) {
	r.check(slackexport.Write(r.path("export.zip"), messages))
	imported := r.time(ctx, r.server.PID, func() {
		r.operate(ctx, "import", "slack", host, "export.zip", "--widen-access")
	})
	expect(r, "the number of imported messages", r.database("apiary").countImported(ctx), messages)
	_, _, restore := r.dumpAndRestore(ctx)
	input := fmt.Sprintf("%d messages", messages)
	r.record(ctx, operation{"Import from Slack", cpuTime, restoring, 0}, input, imported, restore)
}
