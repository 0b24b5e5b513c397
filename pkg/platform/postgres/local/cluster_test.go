//go:build integration

package local

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/platform/datadir"
)

// helperDir makes TestHelperProcess run a cluster, so that a test can kill the server's parent.
var helperDir = flag.String("helper-dir", "", "run a cluster in this directory until killed")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// tempDir returns a directory that the Postgres user can enter.
func tempDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "private-") //nolint:usetesting // t.TempDir is accessible only to its owner
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.Chmod(dir, 0o711))
	return dir
}

func startIn(t *testing.T, dir string) *Cluster {
	t.Helper()
	c, err := Start(t.Context(), Config{DataDir: dir, Throwaway: true})
	require.NoError(t, err)
	return c
}

func stop(t *testing.T, c *Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), time.Minute)
	defer cancel()
	require.NoError(t, c.Stop(ctx))
	<-c.Done()
}

func execSQL(t *testing.T, url, sql string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), sql)
	require.NoError(t, err)
}

func TestCluster_PersistsAcrossRestarts(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(tempDir(t), "new", "with space")
	c, err := Start(t.Context(), Config{DataDir: dir}) // durable, as in the all-in-one
	require.NoError(t, err)
	require.NoError(t, c.Err())
	execSQL(t, c.URL(), `CREATE TABLE kept (x int)`)
	execSQL(t, c.URL(), `DO $$ BEGIN
		ASSERT current_database() = 'apiary'; ASSERT lower('ÄÖ') = 'äö'; ASSERT current_setting('listen_addresses') = '';
		ASSERT current_setting('server_encoding') = 'UTF8'; ASSERT current_setting('fsync') = 'on';
		ASSERT current_setting('data_checksums') = 'on';
	END $$`)

	_, err = Start(t.Context(), Config{DataDir: dir})
	var locked *datadir.LockedError
	require.ErrorAs(t, err, &locked)
	require.Equal(t, os.Getpid(), locked.PID)
	require.ErrorContains(t, err, "in use by process "+strconv.Itoa(os.Getpid()))

	server := c.supervisor.current().process
	pgid, err := syscall.Getpgid(server.Pid)
	require.NoError(t, err)
	require.Equal(t, server.Pid, pgid, "the server needs its own process group to ignore Ctrl-C")
	stop(t, c)
	require.NoDirExists(t, filepath.Join(dir, "run"))
	require.Error(t, server.Signal(syscall.Signal(0)))

	restarted := startIn(t, dir)
	execSQL(t, restarted.URL(), `INSERT INTO kept VALUES (1)`)
	stop(t, restarted)
}

// When the suite runs as root, this test repeats the main cases as an unprivileged user.
func TestCluster_UnprivilegedUser(t *testing.T) {
	if os.Geteuid() != 0 {
		return // the other tests already run unprivileged
	}
	self, err := os.Executable()
	require.NoError(t, err)
	binary, err := os.ReadFile(self)
	require.NoError(t, err)
	dir := tempDir(t)
	copied := filepath.Join(dir, "test")
	require.NoError(t, os.WriteFile(copied, binary, 0o755))
	t.Parallel() // not earlier: a concurrent fork would inherit the open file, and exec would fail with ETXTBSY
	temp := filepath.Join(dir, "tmp")
	require.NoError(t, os.Mkdir(temp, 0o700))
	require.NoError(t, os.Chown(temp, fallbackID, fallbackID))
	cmd := exec.CommandContext(t.Context(), copied, "-test.run",
		"^Test(Cluster_(PersistsAcrossRestarts|ReportsCrash)|Start_(StopsOrphan|LongPath))$", "-test.v")
	cmd.Dir = temp
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin", "TMPDIR=" + temp}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: fallbackID, Gid: fallbackID}}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	require.Equal(t, 4, strings.Count(string(out), "--- PASS"), string(out))

	const namelessID = 54321
	require.NoError(t, os.Chown(temp, namelessID, namelessID))
	cmd = exec.CommandContext(t.Context(), copied, "-test.run", "^TestHelperProcess$", "-helper-dir", temp)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: namelessID, Gid: namelessID}}
	cmd.Dir = temp
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin"}
	out, err = cmd.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "user id 54321 has none; add the ID to /etc/passwd")
}

func TestStart_StopsOrphan(t *testing.T) {
	t.Parallel()
	dir := tempDir(t)
	c := startIn(t, dir)
	execSQL(t, c.URL(), `CREATE TABLE kept (x int)`)
	stop(t, c)

	installed, err := Find(t.Context())
	require.NoError(t, err)
	pgdata := filepath.Join(dir, "data")
	acct, err := chooseAccount(pgdata)
	require.NoError(t, err)
	socketDir := filepath.Join(dir, "run")
	require.NoError(t, os.Mkdir(socketDir, 0o700))
	require.NoError(t, acct.chown(socketDir))
	cmd := exec.CommandContext(t.Context(), installed[0].Command("postgres"),
		arguments(Config{MaxConns: 10}, pgdata, socketDir)...)
	cmd.Dir = pgdata
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: acct.credential(), Setpgid: true}
	cmd.Stderr = io.Discard
	require.NoError(t, cmd.Start())
	orphaned := make(chan error, 1)
	go func() { orphaned <- cmd.Wait() }()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for f, err := readPIDFile(pgdata); err != nil || f.state != "ready"; f, err = readPIDFile(pgdata) {
		<-tick.C
	}

	restarted := startIn(t, dir)
	require.NoError(t, <-orphaned, "a fast shutdown ends with code 0")
	execSQL(t, restarted.URL(), `INSERT INTO kept VALUES (1)`)
	stop(t, restarted)
}

func TestCluster_ReportsCrash(t *testing.T) {
	t.Parallel()
	dir := tempDir(t)
	c, err := Start(t.Context(), Config{DataDir: dir})
	require.NoError(t, err)
	execSQL(t, c.URL(), `CREATE TABLE kept (x int)`)
	require.NoError(t, c.supervisor.current().process.Kill())
	<-c.Done()
	require.ErrorContains(t, c.Err(), "local postgres exited: signal: killed")
	stop(t, c)
	require.FileExists(t, filepath.Join(dir, "data", "postmaster.pid"))
	restarted := startIn(t, dir)
	execSQL(t, restarted.URL(), `INSERT INTO kept VALUES (1)`)
	stop(t, restarted)
}

// current returns the most recently started server.
func (s *supervisor) current() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.server
}

func TestCluster_RestartsAfterCrash(t *testing.T) {
	t.Parallel()
	c, err := Start(t.Context(), Config{DataDir: tempDir(t), Restart: true})
	require.NoError(t, err)
	execSQL(t, c.URL(), `CREATE TABLE kept (x int)`)
	for range 3 {
		dead := c.supervisor.current()
		require.NoError(t, c.Kill())
		require.Eventually(t, func() bool { return c.supervisor.current() != dead }, time.Minute, 5*time.Millisecond,
			"server was not restarted")
		execSQL(t, c.URL(), `INSERT INTO kept VALUES (1)`) // the URL is unchanged
		require.NoError(t, c.Err())
	}
	stop(t, c)
}

func TestCluster_GivesUpOnCrashLoop(t *testing.T) {
	t.Parallel()
	c, err := Start(t.Context(), Config{DataDir: tempDir(t), Restart: true, Throwaway: true})
	require.NoError(t, err)
	killed := 0
	for ended := false; !ended; {
		server := c.supervisor.current()
		_ = server.process.Kill() // it may be dead already
		killed++
		for next := false; !next && !ended; {
			select {
			case <-c.Done():
				ended = true
			case <-time.After(5 * time.Millisecond):
				next = c.supervisor.current() != server
			}
		}
	}
	require.Equal(t, maxCrashes+1, killed)
	require.ErrorContains(t, c.Err(), "signal: killed")
	stop(t, c)
}

func TestCluster_StopDuringRestart(t *testing.T) {
	t.Parallel()
	dir := tempDir(t)
	for delay := range 4 {
		c, err := Start(t.Context(), Config{DataDir: dir, Restart: true, Throwaway: true})
		require.NoError(t, err)
		dead := c.supervisor.current()
		require.NoError(t, dead.process.Kill())
		<-dead.done
		<-time.After(time.Duration(delay) * 30 * time.Millisecond)
		stop(t, c)
		_, err = pgx.Connect(t.Context(), c.URL())
		require.Error(t, err)
	}
}

func TestCluster_NoRestartAfterExternalShutdown(t *testing.T) {
	t.Parallel()
	c, err := Start(t.Context(), Config{DataDir: tempDir(t), Throwaway: true, Restart: true})
	require.NoError(t, err)
	require.NoError(t, c.supervisor.current().process.Signal(syscall.SIGTERM))
	<-c.Done()
	require.ErrorContains(t, c.Err(), "shut down externally")
	stop(t, c)
}

// The PID file is malformed or names an unrelated process of the same user.
func TestStart_IgnoresStalePIDFile(t *testing.T) {
	t.Parallel()
	dir := tempDir(t)
	stop(t, startIn(t, dir))
	for _, content := range []string{strconv.Itoa(os.Getpid()) + "\n" + dir, "", "x", "0\n"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "data", "postmaster.pid"), []byte(content), 0o600))
		stop(t, startIn(t, dir))
	}
}

// TestHelperProcess is not a test: see helperDir.
func TestHelperProcess(t *testing.T) {
	if *helperDir == "" {
		return
	}
	c := startIn(t, *helperDir)
	_, err := os.Stdout.WriteString("URL " + c.URL() + "\n")
	require.NoError(t, err)
	<-c.Done()
}

func TestStart_AfterParentKilled(t *testing.T) {
	t.Parallel()
	dir := tempDir(t)
	self, err := os.Executable()
	require.NoError(t, err)
	parent := exec.CommandContext(t.Context(), self, "-test.run", "^TestHelperProcess$", "-helper-dir", dir)
	out, err := parent.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, parent.Start())
	var url string
	for lines := bufio.NewScanner(out); url == "" && lines.Scan(); {
		url, _ = strings.CutPrefix(lines.Text(), "URL ")
	}
	require.Contains(t, url, "postgres://")
	execSQL(t, url, `CREATE TABLE kept (x int)`)

	_, err = Start(t.Context(), Config{DataDir: dir, Throwaway: true})
	var locked *datadir.LockedError
	require.ErrorAs(t, err, &locked)
	require.Equal(t, parent.Process.Pid, locked.PID)

	require.NoError(t, parent.Process.Kill())
	require.Error(t, parent.Wait())
	c := startIn(t, dir)
	execSQL(t, c.URL(), `INSERT INTO kept VALUES (1)`)
	stop(t, c)
}

func TestStart_LongPath(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(tempDir(t), strings.Repeat("long", 25))
	c := startIn(t, dir)
	socketDir, err := os.Readlink(filepath.Join(dir, "run"))
	require.NoError(t, err)
	require.Less(t, len(socketDir)+len("/.s.PGSQL.5432"), 100)
	execSQL(t, c.URL(), `CREATE TABLE kept (x int)`)
	stop(t, c)
	require.NoDirExists(t, socketDir)

	// Simulate a crash, which leaves both the symlink and its target.
	require.NoError(t, os.Mkdir(socketDir, 0o700))
	require.NoError(t, os.Symlink(socketDir, filepath.Join(dir, "run")))
	c = startIn(t, dir)
	require.NoDirExists(t, socketDir)
	stop(t, c)
}

func TestStart_PathWithComma(t *testing.T) {
	t.Parallel()
	c := startIn(t, filepath.Join(tempDir(t), "Acme, Inc"))
	execSQL(t, c.URL(), `CREATE TABLE kept (x int)`)
	stop(t, c)
}

func TestStart_RetriesInterruptedInitdb(t *testing.T) {
	t.Parallel()
	dir := tempDir(t)
	require.NoError(t, os.Mkdir(filepath.Join(dir, "data.new"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "data.new", "PG_VERSION"), []byte("15\n"), 0o600))
	stop(t, startIn(t, dir))
}

func TestStart_CleansUpWhenCanceled(t *testing.T) {
	t.Parallel()
	dir := tempDir(t)
	stop(t, startIn(t, dir))
	cause := errors.New("canceled by the test")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(cause)
	_, err := Start(ctx, Config{DataDir: dir, Throwaway: true})
	require.Error(t, err)
	_, err = Start(t.Context(), Config{DataDir: dir, Throwaway: true, StartTimeout: time.Nanosecond})
	require.Error(t, err)
	stop(t, startIn(t, dir)) // nothing was left behind
}

func TestStart_ActionableErrors(t *testing.T) {
	t.Parallel()
	t.Run("version mismatch", func(t *testing.T) {
		t.Parallel()
		dir := tempDir(t)
		require.NoError(t, os.Mkdir(filepath.Join(dir, "data"), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "data", "PG_VERSION"), []byte("9\n"), 0o600))
		_, err := Start(t.Context(), Config{DataDir: dir})
		require.ErrorContains(t, err, "was created by PostgreSQL 9, but this machine has")
		require.ErrorContains(t, err, "pg_upgrade")
	})
	t.Run("invalid configuration", func(t *testing.T) {
		t.Parallel()
		dir := tempDir(t)
		c := startIn(t, dir)
		stop(t, c)
		require.NoError(t, os.WriteFile(filepath.Join(dir, "data", "postgresql.conf"), []byte("nonsense = 1\n"), 0o600))
		_, err := Start(t.Context(), Config{DataDir: dir})
		require.ErrorContains(t, err, `unrecognized configuration parameter "nonsense"`)
	})
	t.Run("inaccessible parent directory", func(t *testing.T) {
		t.Parallel()
		if os.Geteuid() != 0 {
			return // Postgres only switches users under root
		}
		closed := filepath.Join(tempDir(t), "closed")
		require.NoError(t, os.Mkdir(closed, 0o700))
		_, err := Start(t.Context(), Config{DataDir: filepath.Join(closed, "data")})
		require.ErrorContains(t, err, "may not enter "+closed)
		require.ErrorContains(t, err, "chmod o+x "+closed)
	})
	t.Run("data owned by root", func(t *testing.T) {
		t.Parallel()
		if os.Geteuid() != 0 {
			return
		}
		dir := tempDir(t)
		require.NoError(t, os.Mkdir(filepath.Join(dir, "data"), 0o700))
		_, err := Start(t.Context(), Config{DataDir: dir})
		require.ErrorContains(t, err, "belongs to root")
	})
}
