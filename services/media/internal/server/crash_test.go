package server_test

import (
	"context"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/server"
)

// crashStages lists the points at which a replica is killed while it uploads and then deletes a
// blob.
var crashStages = []string{
	"receiving", "before blob", "during blob", "before thumbnail", "during thumbnail",
	"before commit", "after commit", "collecting",
}

// crashPayload is unique for each stage, and large enough for a partial write to reach the disk.
func crashPayload(stage string) string { return pngImage(1) + stage + strings.Repeat("x", 512<<10) }

func TestUpload_SurvivesSIGKILLAtEveryStage(t *testing.T) {
	if args := flag.Args(); len(args) > 0 {
		runCrashingReplica(t, args)
	}
	forEachStore(t, func(f *fixture) {
		alice := f.user(openHost, "alice")
		var live []string
		for _, stage := range crashStages {
			output, err := exec.CommandContext(f.Context(), os.Args[0], "-test.run="+t.Name(), stage, pgtest.URL(f.T),
				f.dir, f.s3.Bucket, f.s3.Endpoint, f.s3.AccessKey.Reveal(), f.s3.SecretKey.Reveal()).CombinedOutput()
			require.EqualError(f, err, "signal: killed", "%s: %s", stage, output)

			data := crashPayload(stage)
			if stage != "after commit" {
				alice.get(data).is(404)
				alice.thumbnail(data).is(404)
				alice.put(data).is(200)
			}
			b, err := f.catalog.Find(f.Context(), communities[openHost], hashOf(data))
			require.NoError(f, err, stage)
			live = append(live, b.ObjectKey, catalog.ThumbnailKey(b.ObjectKey))
			require.ElementsMatch(f, live, f.collect(), stage)
			require.Equal(f, b.Hash, hashOf(alice.get(data).is(200).body), stage)
			for _, dir := range []string{"spool", ".tmp"} {
				leftovers, _ := os.ReadDir(filepath.Join(f.dir, dir))
				require.Empty(f, leftovers, stage)
			}
		}
	})
}

// runCrashingReplica is the body of the child process.
func runCrashingReplica(t *testing.T, args []string) {
	t.Helper()
	stage, databaseURL, dir := args[0], args[1], args[2]
	objects, err := objstore.New(objstore.Config{
		Bucket: args[3], Endpoint: args[4], AccessKey: config.NewSecret(args[5]), SecretKey: config.NewSecret(args[6]),
	}, dir)
	require.NoError(t, err)
	c := &crasher{Store: objects, stage: stage}
	poolConfig, err := pgxpool.ParseConfig(databaseURL)
	require.NoError(t, err)
	poolConfig.ConnConfig.Tracer = c
	db, err := pgxpool.NewWithConfig(t.Context(), poolConfig)
	require.NoError(t, err)
	f := &fixture{
		T: t, db: db, catalog: &catalog.Catalog{DB: db, Objects: c}, cfg: config.MustDefault(server.Config{}), dir: dir,
	}
	f.start()

	alice := f.user(openHost, "alice")
	finish := alice.startPut(crashPayload(stage))
	c.reach("receiving")
	finish(nil).is(200)
	alice.delete(crashPayload(stage)).is(204)
	f.collect()
	t.Fatal("the stage was not reached")
}

// crasher is an object store and a query tracer that kills the process at one stage.
type crasher struct {
	objstore.Store
	stage   string
	written atomic.Bool // distinguishes the upload's commit from the reservation's
}

func (c *crasher) reach(stage string) {
	if stage == c.stage {
		syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
}

func (c *crasher) Put(ctx context.Context, key string, r io.Reader, size int64) error {
	object := "blob"
	if strings.HasSuffix(key, ".jpg") {
		object = "thumbnail"
	}
	c.written.Store(true)
	c.reach("before " + object)
	halfway := readHook(func() { c.reach("during " + object) })
	return c.Store.Put(ctx, key, io.MultiReader(io.LimitReader(r, size/2), halfway, r), size)
}

func (c *crasher) Delete(ctx context.Context, key string) error {
	defer c.reach("collecting")
	return c.Store.Delete(ctx, key)
}

func (c *crasher) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	if c.written.Load() && strings.HasSuffix(query.SQL, "COMMIT") {
		c.reach("before commit")
	}
	return ctx
}

func (c *crasher) TraceQueryEnd(_ context.Context, _ *pgx.Conn, result pgx.TraceQueryEndData) {
	if c.written.Load() {
		c.reach("after " + strings.ToLower(result.CommandTag.String()))
	}
}

// readHook is an empty reader that runs when it is read.
type readHook func()

func (h readHook) Read([]byte) (int, error) {
	h()
	return 0, io.EOF
}
