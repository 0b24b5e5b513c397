package boot

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	"github.com/apiary-relay/apiary/pkg/testkit/syncbuf"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type settings struct {
	Rooms int `help:"Rooms." default:"3"`
}

func (s *settings) Validate() error {
	if s.Rooms < 0 {
		return errors.New("rooms is negative")
	}
	return nil
}

func (s *settings) Warnings() []string {
	if s.Rooms > 9 {
		return []string{"rooms is large"}
	}
	return nil
}

// start runs a program like Main and returns its exit code and output.
func start(t *testing.T, build Build, args ...string) (code int, out, logs string) {
	t.Helper()
	var stdout, stderr syncbuf.Buffer
	flags := &serviceFlags{}
	opts := config.Options{Sections: []config.Section{{Config: flags}}}
	args = append([]string{"--admin.listen=127.0.0.1:0"}, args...)
	code = run("hive", &settings{}, opts, args, Streams{&stdout, &stderr}, serviceCommand("hive", flags, build))
	return code, stdout.String(), stderr.String()
}

func mustNotBuild(t *testing.T) Build {
	t.Helper()
	return func(*Process) (lifecycle.Service, error) {
		t.Error("Build was called unexpectedly")
		return nil, nil //nolint:nilnil // not reached
	}
}

// selfTerminating sends SIGTERM to the process once it is ready and records the shutdown steps.
type selfTerminating struct {
	proc  *Process
	steps []string
}

func (s *selfTerminating) Run(ctx context.Context, ready func()) error {
	ready()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !s.proc.Health.Ready() {
		<-tick.C
	}
	if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
		return err
	}
	<-ctx.Done()
	s.steps = append(s.steps, "stopped")
	return nil
}

func (s *selfTerminating) Drain(context.Context) error {
	s.steps = append(s.steps, "drain while "+s.proc.Health.State())
	return nil
}

func TestRun_NamesInvalidSetting(t *testing.T) {
	for arg, want := range map[string]string{
		"--admin.listen=1:2:3": `--admin.listen ($APIARY_ADMIN_LISTEN): "1:2:3" is not HOST:PORT: too many colons`,
		"--start-timeout=-1s":  "start-timeout must be positive, got -1s",
		"--drain.delay=-2m":    "drain.delay must be at least 0, got -2m",
		"--drain.timeout=0s":   "drain.timeout must be positive, got 0s",
		"--start-timeout=x":    `--start-timeout: expected duration but got "x": `,
	} {
		code, _, logs := start(t, mustNotBuild(t), arg)
		require.Equal(t, 2, code)
		require.Contains(t, logs, "hive: "+want)
		require.Equal(t, 1, strings.Count(logs, "hive: "), logs)
	}
}

func TestServe_GracefulShutdown(t *testing.T) {
	s := &selfTerminating{}
	code, out, logs := start(t, func(e *Process) (lifecycle.Service, error) {
		s.proc = e
		require.NotNil(t, e.RPC().TracerProvider)
		require.NotNil(t, e.RPC().MeterProvider)
		return s, nil
	}, "--rooms=10")
	require.Equal(t, 0, code, logs)
	require.Empty(t, out)
	require.Equal(t, []string{"drain while draining", "stopped"}, s.steps)

	var messages []string
	for line := range bytes.Lines([]byte(logs)) {
		var m map[string]any
		require.NoError(t, json.Unmarshal(line, &m))
		require.Equal(t, "hive", m["service"])
		messages = append(messages, m["msg"].(string))
	}
	require.Equal(t, []string{
		"suspicious configuration", "starting", "admin listening", "ready", "draining", "drained", "stopped",
	}, messages)
}

func TestRun_ExitCodes(t *testing.T) {
	errDisk := errors.New("disk is gone")
	failing := func(*Process) (lifecycle.Service, error) {
		return lifecycle.Task(func(context.Context) error { return errDisk }), nil
	}
	failingBuild := func(*Process) (lifecycle.Service, error) { return nil, errDisk }
	for _, c := range []struct {
		name  string
		build Build
		args  []string
		code  int
		text  string
	}{
		{"failure", failing, nil, exitFailure, "disk is gone"},
		{"constructor error", failingBuild, nil, exitConfig, "disk is gone"},
		{"unknown flag", mustNotBuild(t), []string{"--romms=1"}, exitConfig, "romms"},
		{"invalid value", mustNotBuild(t), []string{"--rooms=-1"}, exitConfig, "rooms is negative"},
		{"invalid process setting", mustNotBuild(t), []string{"--drain.timeout=0s"}, exitConfig, "drain.timeout"},
		{"health check without a server", mustNotBuild(t), []string{"--healthcheck"}, exitFailure, "probe"},
	} {
		t.Run(c.name, func(t *testing.T) {
			code, _, logs := start(t, c.build, c.args...)
			require.Equal(t, c.code, code, logs)
			require.Equal(t, 1, strings.Count(logs, c.text), "the error must appear once: %s", logs)
			require.NotContains(t, logs, ErrConfig.Error())
		})
	}
}

func TestServe_LogsFailureAsJSON(t *testing.T) {
	errDisk := errors.New("disk is gone")
	var proc *Process
	code, _, logs := start(t, func(e *Process) (lifecycle.Service, error) {
		proc = e
		return lifecycle.Func(func(context.Context, func()) error {
			require.NotZero(t, e.AdminAddr().(*net.TCPAddr).Port, "AdminAddr must return the bound port")
			return errDisk
		}), nil
	})
	require.Equal(t, exitFailure, code)
	require.NotNil(t, proc)
	for line := range bytes.Lines([]byte(logs)) {
		require.True(t, json.Valid(line), string(line))
	}
}

func TestServe_QuietFailurePrintsPlainText(t *testing.T) {
	var stderr syncbuf.Buffer
	code := run("hive", &settings{}, config.Options{}, nil, Streams{&stderr, &stderr},
		func(ctx context.Context, loaded *config.Loaded, std Streams) error {
			cfg := config.MustDefault(Config{QuietFailure: true, Admin: admin.Config{Listen: "127.0.0.1:0"}})
			return Serve(ctx, "hive", cfg, loaded, std.Err, func(*Process) (lifecycle.Service, error) {
				return lifecycle.Task(func(context.Context) error { return errors.New("disk is gone") }), nil
			})
		})
	require.Equal(t, exitFailure, code)
	require.Equal(t, "hive: disk is gone", lastLine(stderr.String()))
	require.Equal(t, 1, strings.Count(stderr.String(), "disk is gone"))
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

func TestRun_UsageErrorSuggestsHelp(t *testing.T) {
	code, _, logs := start(t, mustNotBuild(t), "--romms=1")
	require.Equal(t, exitConfig, code)
	require.Equal(t, "hive: unknown flag --romms, did you mean \"--rooms\"?\nRun \"hive --help\" for usage.\n",
		logs)
}

func TestRun_InformationalFlags(t *testing.T) {
	for _, c := range []struct{ flag, want string }{
		{"--help", "--rooms"},
		{"--version", "hive "},
		{"--print-config", "rooms: 3 # default"},
		{"--print-changed", "listen: 127.0.0.1:0 # flag --admin.listen"},
		{"--print-reference", `"APIARY_ROOMS"`},
	} {
		code, out, logs := start(t, mustNotBuild(t), c.flag)
		require.Equal(t, 0, code, logs)
		require.Contains(t, out, c.want)
	}
}

func TestWithSignals_SecondSignalForcesExit(t *testing.T) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // under nohup, the signal would be ignored
	defer signal.Stop(hangups)
	for _, first := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		forceExit := make(chan struct{})
		ctx, stop := withSignals(t.Context(), func() { close(forceExit) })
		require.NoError(t, syscall.Kill(os.Getpid(), first))
		<-ctx.Done()
		require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGTERM))
		<-forceExit
		stop()
	}
}

func TestWithSignals_IgnoresSecondHangup(t *testing.T) {
	hangups := make(chan os.Signal, 2) // notified after withSignals
	ctx, stop := withSignals(t.Context(), func() { t.Error("unexpected forced exit") })
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	for range 2 {
		require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGHUP))
		<-hangups
	}
	<-ctx.Done()
	stop()
}

func TestWithSignals_RespectsNohup(t *testing.T) {
	signal.Ignore(syscall.SIGHUP)
	defer func() { // signal.Reset does not clear the ignored state
		hangups := make(chan os.Signal, 1)
		signal.Notify(hangups, syscall.SIGHUP)
		signal.Stop(hangups)
	}()
	ctx, stop := withSignals(t.Context(), func() { t.Error("unexpected forced exit") })
	require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGHUP))
	require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGTERM))
	<-ctx.Done()
	stop()
}

func TestServe_IgnoresSIGPIPE(t *testing.T) {
	start(t, func(*Process) (lifecycle.Service, error) { return nil, errors.New("no") })
	require.True(t, signal.Ignored(syscall.SIGPIPE))
}

func TestWithSignals_StopCancelsContext(t *testing.T) {
	ctx, stop := withSignals(t.Context(), func() { t.Error("unexpected forced exit") })
	stop()
	require.Error(t, ctx.Err())
}

func TestChangedSettings(t *testing.T) {
	loaded, err := config.Parse("hive", &settings{}, []string{"--rooms=4"}, config.Options{Environ: []string{}})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"rooms": "4"}, changedSettings(loaded))
}

func TestNewCredentials_RequiresTheServicesOwnKey(t *testing.T) {
	ring := serviceauth.NewKeyring("gateway", "media", "retired.media")
	for want, cfg := range map[string]serviceauth.Config{
		"auth.key is required":          ring.Config(""),
		"auth.trusted-keys is required": {Key: ring["media"]},
		"is the key of gateway":         ring.Config("gateway"),
		"is retired":                    ring.Config("retired.media"),
		"does not list the key":         {Key: ring["media"], TrustedKeys: serviceauth.NewKeyring("media").TrustedKeys()},
	} {
		_, err := newCredentials("media", cfg)
		require.ErrorContains(t, err, want)
	}
}
