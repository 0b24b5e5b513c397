package ha

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/internal/pgpair"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

const (
	frozenHost = "frozen.localhost"
	// bystanders is the number of other communities. With several, some are likely to prefer the frozen
	// replica and some to share batches with the blocked community.
	bystanders = 6

	sqlHeadLocked = `
SELECT NOT EXISTS (
    SELECT FROM commitlog.heads
    WHERE community_id = (SELECT community_id FROM ingest.community_hosts WHERE host = $1)
    FOR NO KEY UPDATE SKIP LOCKED)`
	sqlChannelsAwaited = `
SELECT EXISTS (SELECT FROM pg_locks WHERE relation = 'ingest.channels'::regclass AND NOT granted)`
)

// writer is a connection to one community.
type writer struct {
	*client.Client
	key *nostr.SecretKey
}

// publish signs an event and sends it until it is accepted.
func (w writer) publish(ctx context.Context, kind nostr.Kind, tags ...nostr.Tag) error {
	event := sim.NewEvent(w.key, kind, "", tags...)
	return retry(ctx, func(ctx context.Context) error {
		_, err := w.Publish(ctx, event)
		return err
	})
}

// freezeHead freezes an ingest replica while it holds a community's head row. Other communities must
// commit while the row is still held, and that community while the replica is still frozen: Postgres ends
// the frozen transaction after postgres.Config.IdleTxTimeout.
func (r *run) freezeHead(ctx context.Context) (err error) {
	key := sim.NewKey()
	hosts := []string{frozenHost}
	for i := range bystanders {
		hosts = append(hosts, "bystander-"+strconv.Itoa(i)+".localhost")
	}
	var writers []writer
	for _, host := range hosts {
		c, err := r.joinNewCommunity(ctx, host, key)
		if err != nil {
			return err
		}
		defer c.Close()
		writers = append(writers, writer{Client: c, key: key})
	}
	db, err := pgx.Connect(ctx, r.Cluster.Pair.URL(pgpair.Owner))
	if err != nil {
		return err
	}
	defer db.Close(ctx) //nolint:errcheck // it changes nothing
	if err := r.startLoad(ctx); err != nil {
		return err
	}
	var commands errgroup.Group
	replica, err := r.catchHolder(ctx, db, writers[0], &commands)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Cluster.Resume(replica), commands.Wait(), sleep(steadyTime)(ctx)) }()
	return r.writeAroundHead(ctx, db, writers[0], writers[1:])
}

// writeAroundHead writes to every community while the head row of the blocked one is held.
func (r *run) writeAroundHead(ctx context.Context, db *pgx.Conn, blocked writer, others []writer) error {
	start := time.Now()
	var delayed, unaffected errgroup.Group
	delayed.Go(func() error { return blocked.publish(ctx, nostr.KindText) })
	for _, w := range others {
		unaffected.Go(func() error { return w.publish(ctx, nostr.KindText) })
	}
	othersErr := unaffected.Wait()
	othersDelay := time.Since(start)
	held, heldErr := holds(ctx, db, sqlHeadLocked, frozenHost)
	if err := errors.Join(othersErr, heldErr, delayed.Wait()); err != nil {
		return err
	}
	delay := time.Since(start)
	r.Clients.Logger.InfoContext(ctx, "writes completed with a frozen replica",
		slog.Duration("community", delay), slog.Duration("others", othersDelay))
	if !held {
		return fmt.Errorf("other communities waited %s, until the head row was released", othersDelay)
	}
	return nil
}

// catchHolder pauses an ingest replica that holds the head row of w's community, and returns its
// name. Gateways choose the replica, so it tries them one after another.
func (r *run) catchHolder(ctx context.Context, db *pgx.Conn, w writer, commands *errgroup.Group) (string, error) {
	replicas := r.Cluster.Running("ingest")
	for attempt := range 4 * len(replicas) {
		replica := replicas[attempt%len(replicas)]
		channel := "attempt-" + strconv.Itoa(attempt)
		// The command locks the head row and then waits for this table.
		err := pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `LOCK TABLE ingest.channels IN SHARE MODE`); err != nil {
				return err
			}
			commands.Go(func() error {
				return w.publish(ctx, nostr.KindCreateChannel, nostr.Tag{"h", channel}, nostr.Tag{"name", channel})
			})
			if err := awaitTrue(ctx, db, sqlChannelsAwaited); err != nil {
				return err
			}
			return r.Cluster.Pause(replica)
		})
		if err != nil {
			return "", err
		}
		err = sleep(time.Second / 2)(ctx) // a replica that is not frozen commits meanwhile
		held, heldErr := holds(ctx, db, sqlHeadLocked, frozenHost)
		if held {
			return replica, nil
		}
		if err := errors.Join(err, heldErr, r.Cluster.Resume(replica), commands.Wait()); err != nil {
			return "", err
		}
	}
	return "", errors.New("no replica was caught holding the head row")
}

func holds(ctx context.Context, db *pgx.Conn, condition string, args ...any) (result bool, err error) {
	err = db.QueryRow(ctx, condition, args...).Scan(&result)
	return result, err
}

func awaitTrue(ctx context.Context, db *pgx.Conn, condition string) error {
	for {
		if done, err := holds(ctx, db, condition); done || err != nil {
			return err
		}
		if err := sleep(10 * time.Millisecond)(ctx); err != nil {
			return err
		}
	}
}
