package git_test

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestPush_SurvivesSIGKILLAtEveryStage(t *testing.T) {
	if args := flag.Args(); len(args) > 0 {
		runCrashingReplica(t, args)
	}
	forEachStore(t, func(f *fixture) {
		survivor := f.start()
		f.local.Commit("main", "", 1)
		f.local.Git("push", "--mirror", survivor.url)
		want := f.local.Refs()
		f.local.Git("tag", "v1", f.local.Commit("main", "main", 60))
		for _, stage := range []string{"receiving", "validated", "reserved", "storing", "stored", "committing", "committed"} {
			child := exec.CommandContext(f.Context(), os.Args[0], "-test.run="+t.Name(), stage, pgtest.URL(f.T),
				f.dir, f.s3.Bucket, f.s3.Endpoint, f.s3.AccessKey.Reveal(), f.s3.SecretKey.Reveal())
			stdout, err := child.StdoutPipe()
			require.NoError(f, err)
			require.NoError(f, child.Start())
			url, err := bufio.NewReader(stdout).ReadString('\n')
			require.NoError(f, err)
			f.local.Fails("RPC failed", "push", "--mirror", strings.TrimSpace(url))
			require.EqualError(f, child.Wait(), "signal: killed", stage)

			if stage == "committed" {
				want = f.local.Refs()
			}
			f.collect()
			require.Equal(f, want, gittest.Clone(f, survivor.url).Refs(), stage)
		}
	})
}

// runCrashingReplica is the body of the child process. It prints its URL and serves until it dies.
func runCrashingReplica(t *testing.T, args []string) {
	t.Helper()
	f := &fixture{T: t, dir: args[2], s3: objstore.Config{
		Bucket: args[3], Endpoint: args[4], AccessKey: config.NewSecret(args[5]), SecretKey: config.NewSecret(args[6]),
	}}
	c := &crasher{Store: &f.store, stage: args[0]}
	poolConfig, err := pgxpool.ParseConfig(args[1])
	require.NoError(t, err)
	poolConfig.ConnConfig.Tracer = c
	db, err := pgxpool.NewWithConfig(t.Context(), poolConfig)
	require.NoError(t, err)
	f.connect(db)
	f.catalog.Objects = c
	r := f.start()
	next := r.backend.Config.Handler
	r.backend.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = io.NopCloser(c.halfway("receiving", r.Body, r.ContentLength))
		next.ServeHTTP(w, r)
	})
	fmt.Fprintln(os.Stdout, r.url)
	select {}
}

// crasher is an object store and a query tracer that kills the process at one stage.
type crasher struct {
	objstore.Store
	stage  string
	stored atomic.Bool // distinguishes the push's commit from the reservation's
}

func (c *crasher) reach(stage string) {
	if stage == c.stage {
		syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
}

func (c *crasher) halfway(stage string, r io.Reader, size int64) io.Reader {
	return io.MultiReader(io.LimitReader(r, size/2), readHook(func() { c.reach(stage) }), r)
}

func (c *crasher) Put(ctx context.Context, key string, r io.Reader, size int64) error {
	c.reach("reserved")
	defer c.reach("stored")
	c.stored.Store(true)
	return c.Store.Put(ctx, key, c.halfway("storing", r, size), size)
}

func (c *crasher) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	if strings.Contains(query.SQL, "*/ INTO media.garbage") {
		c.reach("validated")
	}
	if c.stored.Load() && strings.HasSuffix(query.SQL, "COMMIT") {
		c.reach("committing")
	}
	return ctx
}

func (c *crasher) TraceQueryEnd(_ context.Context, _ *pgx.Conn, result pgx.TraceQueryEndData) {
	if c.stored.Load() && result.CommandTag.String() == "COMMIT" {
		c.reach("committed")
	}
}

// readHook is an empty reader that runs when it is read.
type readHook func()

func (h readHook) Read([]byte) (int, error) {
	h()
	return 0, io.EOF
}
