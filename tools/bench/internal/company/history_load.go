package company

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	youngDays = 30
	oldDays   = 36 * youngDays
	// importedEvents is about how many events go through "apiary import". COPY takes a fraction of the CPU time.
	importedEvents = 20_000

	// The progress is in the same server as the data, so a crash cannot lose one without the other.
	sqlAges = `
CREATE TABLE IF NOT EXISTS ages (name text PRIMARY KEY, days int, per_day int, ends_at bigint,
    loaded_days int DEFAULT 0, seconds float8 DEFAULT 0, finished bool DEFAULT false)`
)

// age is a saved company. Its name is also that of its database.
type age struct {
	Name         string
	Days, PerDay int
	EndsAt       int64
	// "apiary import" has loaded LoadedDays in Seconds, which includes the indexing of their text.
	LoadedDays int
	Seconds    float64
	Finished   bool
}

func (a *age) corpus() *corpus.Corpus { return corpus.New(a.Days, a.PerDay, a.EndsAt) }

// loadAges returns the young and the old company, and builds those that no earlier run has finished. events is
// the size of the old company, and is ignored if an earlier run has chosen one.
func (p *postgres) loadAges(ctx context.Context, bin string, events int, out io.Writer) ([]*age, error) {
	if _, err := p.admin.Exec(ctx, sqlAges); err != nil {
		return nil, err
	}
	_, err := p.admin.Exec(ctx, `
INSERT INTO ages VALUES ('young', $1, $3, $4), ('old', $2, $3, $4) ON CONFLICT DO NOTHING`,
		youngDays, oldDays, events/oldDays, time.Now().Add(-time.Hour).Unix())
	if err != nil {
		return nil, err
	}
	rows, _ := p.admin.Query(ctx, `SELECT * FROM ages ORDER BY days`)
	ages, err := pgx.CollectRows(rows, pgx.RowToAddrOfStructByName[age])
	if err != nil || ages[0].Finished && ages[1].Finished {
		return ages, err
	}
	fmt.Fprintln(out, "importing the people and channels")
	if err := p.importState(ctx, bin, ages[1].corpus()); err != nil {
		return nil, fmt.Errorf("import the people and channels: %w", err)
	}
	for _, a := range ages {
		if a.Finished {
			continue
		}
		start := time.Now()
		if err := p.loadAge(ctx, bin, a, out); err != nil {
			return nil, fmt.Errorf("load the %s company: %w", a.Name, err)
		}
		fmt.Fprintf(out, "loaded the %s company in %.0f s\n", a.Name, time.Since(start).Seconds())
	}
	return ages, nil
}

// importState creates the database "founded", which has the company without its events.
func (p *postgres) importState(ctx context.Context, bin string, c *corpus.Corpus) (err error) {
	db, err := p.create(ctx, "founded", "template0")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close(context.WithoutCancel(ctx))) }()
	server, err := db.serve(ctx, bin)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Stop(ctx)) }()
	err = errors.Join(
		server.Command(ctx, "community", "member-add", "localhost", c.Keys[corpus.Owner], "--role", "owner"),
		server.Command(ctx, "community", "set", "localhost", "access=closed"))
	if err != nil {
		return err
	}
	return db.importEvents(ctx, server, c.State(), "--members", "--source-key", corpus.SourceKey().PubKey().String())
}

func (p *postgres) loadAge(ctx context.Context, bin string, a *age, out io.Writer) (err error) {
	db, err := p.create(ctx, a.Name, "founded")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close(context.WithoutCancel(ctx))) }()
	c := a.corpus()
	a.LoadedDays = min(max(importedEvents/a.PerDay, 1), a.Days/20)
	if a.Seconds, err = db.importDays(ctx, bin, c, a.LoadedDays); err != nil {
		return err
	}
	if err := copyDays(ctx, db.Conn, c, a.LoadedDays, out); err != nil {
		return err
	}
	a.Finished = true
	return p.saveProgress(ctx, a)
}

func (p *postgres) saveProgress(ctx context.Context, a *age) error {
	_, err := p.admin.Exec(ctx, `UPDATE ages SET loaded_days = $2, seconds = $3, finished = $4 WHERE name = $1`,
		a.Name, a.LoadedDays, a.Seconds, a.Finished)
	return err
}

// importDays imports the first days, and returns how many seconds that took.
func (db *database) importDays(ctx context.Context, bin string, c *corpus.Corpus, days int) (_ float64, err error) {
	var events []*nostr.Event
	for day := range days {
		for _, e := range c.Events(day) {
			events = append(events, e.Event)
		}
	}
	server, err := db.serve(ctx, bin)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, server.Stop(ctx)) }()
	start := time.Now()
	err = db.importEvents(ctx, server, events, "--merge")
	return time.Since(start).Seconds(), err
}

// importEvents runs "apiary import", and waits until search has the events. It fails if the relay rejects one.
func (db *database) importEvents(
	ctx context.Context, server *local.Server, events []*nostr.Event, flags ...string,
) error {
	dir := server.DataDir()
	file, err := os.Create(filepath.Join(dir, "events.jsonl")) //nolint:gosec // a temporary directory
	if err != nil {
		return err
	}
	w := bufio.NewWriter(file)
	for _, event := range events {
		_, _ = w.Write(append(event.AppendJSON(w.AvailableBuffer()), '\n')) // Flush returns the error
	}
	if err := errors.Join(w.Flush(), file.Close()); err != nil {
		return err
	}
	args := append([]string{"import", "localhost", file.Name(), "--work-dir", dir}, flags...)
	if err := server.Command(ctx, args...); err != nil {
		return err
	}
	//nolint:gosec // a temporary directory
	if rejected, err := os.ReadFile(filepath.Join(dir, "localhost.rejected.jsonl")); err == nil {
		return fmt.Errorf("the import rejected events: %.1000s", rejected)
	}
	return db.settle(ctx)
}
