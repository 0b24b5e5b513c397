// Package search benchmarks full-text and graph queries on a generated community. It times
// sequential HTTP requests, including NIP-98 authentication, and checks every response.
package search

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	// warmupQueries lets each database connection plan its statements before timing starts.
	warmupQueries = 20
	// stallTimeout is how long the rebuild may make no progress.
	stallTimeout = 2 * time.Minute
)

// Run runs "bench search" with the given arguments.
func Run(ctx context.Context, args []string, out io.Writer) (err error) {
	flags := flag.NewFlagSet("bench search", flag.ContinueOnError)
	binary := flags.String("apiary", "bin/apiary", "path to the apiary binary")
	messages := flags.Int("messages", 1_000_000, "number of messages")
	queries := flags.Int("queries", 300, "number of queries of each type")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *messages < 1 || *queries < 1 {
		return errors.New("-messages and -queries must be positive")
	}
	server, err := local.StartServer(ctx, local.AnyCPU, *binary, local.NoRateLimits...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Stop(ctx)) }()
	db, err := server.Database(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close(ctx) }()

	fmt.Fprintf(os.Stderr, "bench: loading %d messages\n", *messages)
	c := newCorpus()
	if err := c.load(ctx, db, *messages); err != nil {
		return fmt.Errorf("load: %w", err)
	}
	fmt.Fprintln(os.Stderr, "bench: indexing")
	result, err := c.index(ctx, db, float64(*messages))
	if err != nil {
		return fmt.Errorf("index: %w", err)
	}
	fmt.Fprintln(os.Stderr, "bench: querying")
	r := &reader{c, client.NewHTTP(client.Config{URL: "http://" + server.Addr, Key: nostrtest.Key("reader")})}
	defer r.http.Close()
	return report(ctx, r.workloads(), *queries, result, out)
}

// index has the server build the full-text index, and returns its speed and size.
func (c *corpus) index(ctx context.Context, db *pgx.Conn, messages float64) (map[string]float64, error) {
	if _, err := db.Exec(ctx, `VACUUM ANALYZE`); err != nil {
		return nil, err
	}
	var lsn string
	err := db.QueryRow(ctx, `SELECT pg_current_wal_lsn()::text FROM search.request_rebuild($1)`, c.log.Community).
		Scan(&lsn)
	if err != nil {
		return nil, err
	}
	start := time.Now()
	advanced := start
	for scanned := 0; scanned >= 0; lifecycle.Sleep(ctx, 200*time.Millisecond) {
		before := scanned
		if err := db.QueryRow(ctx, `SELECT coalesce(max(scanned), -1) FROM search.rebuilds`).Scan(&scanned); err != nil {
			return nil, err
		}
		if scanned != before {
			advanced = time.Now()
		} else if time.Since(advanced) > stallTimeout {
			return nil, fmt.Errorf("no progress after %d events", scanned)
		}
	}
	var size, wal float64
	err = db.QueryRow(ctx, `SELECT pg_total_relation_size('search.documents'), pg_current_wal_lsn() - $1::pg_lsn`, lsn).
		Scan(&size, &wal)
	return map[string]float64{
		"messages": messages, "reindex_per_s": math.Round(messages / time.Since(start).Seconds()),
		"text_bytes_per_message":  math.Round(float64(c.textBytes) / messages),
		"index_bytes_per_message": math.Round(size / messages), "wal_bytes_per_message": math.Round(wal / messages),
	}, err
}

// report times the workloads, adds their latencies to result and prints it.
func report(ctx context.Context, workloads []workload, queries int, result map[string]float64, out io.Writer) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "QUERY\tP50\tP99\tDETAILS")
	for _, w := range workloads {
		var latencies []float64
		for i := -warmupQueries; i < queries; i++ {
			start := time.Now()
			if err := w.run(ctx); err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
			if i >= 0 {
				latencies = append(latencies, float64(time.Since(start).Microseconds())/1000)
			}
		}
		slices.Sort(latencies)
		p50 := latencies[queries/2]
		p99 := latencies[queries*99/100]
		result[w.name+"_p50_ms"] = p50
		result[w.name+"_p99_ms"] = p99
		fmt.Fprintf(table, "%s\t%.1f ms\t%.1f ms\t%s\n", w.name, p50, p99, w.details)
	}
	line, err := json.Marshal(result)
	if err != nil {
		return err
	}
	fmt.Fprintf(table, "RESULT %s\n", line)
	return table.Flush()
}
