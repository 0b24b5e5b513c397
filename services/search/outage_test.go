package search

import (
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/faultproxy"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
)

// newProxiedService returns a service that connects to Postgres through a fault-injecting proxy.
func newProxiedService(t *testing.T, cfg Config) (*Service, *faultproxy.Proxy) {
	t.Helper()
	direct, err := pgx.ParseConfig(pgtest.URL(t))
	require.NoError(t, err)
	target := net.JoinHostPort(direct.Host, strconv.Itoa(int(direct.Port)))
	if filepath.IsAbs(direct.Host) {
		target = filepath.Join(direct.Host, ".s.PGSQL."+strconv.Itoa(int(direct.Port)))
	}
	proxy := faultproxy.New(t, target)
	proxyURL := url.URL{
		Scheme: "postgres", User: url.UserPassword(direct.User, direct.Password), Host: proxy.Addr(),
		Path: direct.Database, RawQuery: "sslmode=disable",
	}
	pc := pgtest.Config(t)
	pc.URL, pc.Role, pc.MaxConns = config.NewSecret(proxyURL.String()), Role, 5
	pool, err := postgres.NewPool(t.Context(), pc, postgres.PoolOptions{ReadOnly: true})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	s, err := New(cfg, Deps{DB: pool})
	require.NoError(t, err)
	return s, proxy
}

// callEach makes one query, count, host lookup and access check, and returns the errors by call.
func callEach(t *testing.T, c client) map[string]error {
	t.Helper()
	errs := map[string]error{}
	_, errs[callQuery] = c.Query(t.Context(), queryFor(1, principal(), nostr.Filter{}))
	_, errs[callCount] = c.Count(t.Context(), countFor(1, principal(), nostr.Filter{}))
	_, errs[callResolve] = c.ResolveCommunity(t.Context(), &searchv1.ResolveCommunityRequest{Host: "relay.example"})
	_, errs[callAccess] = c.CheckAccess(t.Context(), &searchv1.CheckAccessRequest{Community: 1})
	return errs
}

func TestService_SurvivesPostgresOutage(t *testing.T) {
	cfg := testConfig()
	// The test hangs unless requests fail fast.
	cfg.AcquireTimeout = time.Hour
	cfg.QueryTimeout = time.Hour
	s, proxy := newProxiedService(t, cfg)
	db := fixture.New(t.Context(), pgtest.New(t))
	community := db.Community(t, "open")
	db.Host(t, community, "relay.example")
	c := serve(t, s)
	requireReasons := func(want fault.Reason) {
		t.Helper()
		for call, err := range callEach(t, c) {
			require.Equal(t, want, fault.ReasonOf(err), "%s: %v", call, err)
		}
	}

	proxy.Cut() // before the pool has connected
	requireReasons(fault.Overloaded)
	proxy.Heal()
	requireReasons(fault.Accepted)

	proxy.Cut()
	requireReasons(fault.Overloaded)
	proxy.Heal()
	requireReasons(fault.Accepted)

	// Requests succeed even if every idle connection in the pool is broken.
	for range 3 {
		var conns []*pgxpool.Conn
		for range s.db.Config().MaxConns {
			conn, err := s.db.Acquire(t.Context())
			require.NoError(t, err)
			conns = append(conns, conn)
		}
		for _, conn := range conns {
			conn.Release()
		}
		proxy.Reset()
		requireReasons(fault.Accepted)
	}
}

func TestService_OverloadedWhenPoolExhausted(t *testing.T) {
	cfg := testConfig()
	cfg.AcquireTimeout = 50 * time.Millisecond
	s, _ := newService(t, cfg)
	c := serve(t, s)
	for range s.db.Config().MaxConns {
		conn, err := s.db.Acquire(t.Context())
		require.NoError(t, err)
		defer conn.Release()
	}
	for call, err := range callEach(t, c) {
		require.Equal(t, fault.Overloaded, fault.ReasonOf(err), call)
	}
}

func TestQuery_StatementTimeout(t *testing.T) {
	t.Parallel()
	pc := pgtest.Config(t)
	pc.Role, pc.StatementTimeout, pc.MaxConns = Role, shortTimeout, 1
	pool, err := postgres.NewPool(t.Context(), pc, postgres.PoolOptions{ReadOnly: true})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	s, err := New(testConfig(), Deps{DB: pool})
	require.NoError(t, err)
	c := serve(t, s)
	community := fixture.New(t.Context(), pgtest.New(t)).Community(t, "open")

	lock, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	_, err = lock.Exec(t.Context(), `LOCK TABLE ingest.events IN ACCESS EXCLUSIVE MODE`)
	require.NoError(t, err)
	_, err = c.Query(t.Context(), queryFor(community, principal(), nostr.Filter{}))
	require.Equal(t, fault.Timeout, fault.ReasonOf(err))
	require.Equal(t, "query timed out", fault.Message(err))
	_, err = c.Count(t.Context(), countFor(community, principal(), nostr.Filter{}, nostr.Filter{}))
	require.Equal(t, fault.Timeout, fault.ReasonOf(err))
	require.NoError(t, lock.Rollback(t.Context()))

	require.Empty(t, queryEvents(t, c, queryFor(community, principal(), nostr.Filter{})))
	require.Equal(t, int64(1), pool.Stat().NewConnsCount(), "a timeout must not close the connection")
}

// A query can deadlock with a migration. The client must not see the error.
func TestQuery_RetriesDeadlock(t *testing.T) {
	t.Parallel()
	// The query looks for a deadlock only once, so the migration must close the cycle before then.
	admin := pgtest.New(t)
	_, err := admin.Exec(t.Context(), fmt.Sprintf(`ALTER DATABASE %q SET deadlock_timeout = %d`,
		admin.Config().ConnConfig.Database, shortTimeout.Milliseconds()))
	require.NoError(t, err)
	s, db := newService(t, testConfig())
	c := serve(t, s)
	community := db.Community(t, "open")
	ddl, err := admin.Begin(t.Context())
	require.NoError(t, err)
	defer ddl.Rollback(t.Context())
	_, err = ddl.Exec(t.Context(),
		`SET LOCAL deadlock_timeout = '1min'; LOCK TABLE ingest.events IN ACCESS EXCLUSIVE MODE`)
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() {
		_, err := c.Query(t.Context(), queryFor(community, principal(), nostr.Filter{}))
		done <- err
	}()
	require.Eventually(t, func() bool { // wait for the query to block on the lock
		var blocked bool
		err := admin.QueryRow(t.Context(), `SELECT EXISTS (SELECT FROM pg_locks l JOIN pg_database d ON d.oid = l.database
			WHERE d.datname = current_database() AND NOT l.granted)`).Scan(&blocked)
		return err == nil && blocked
	}, time.Minute, 5*time.Millisecond)
	_, err = ddl.Exec(t.Context(), `LOCK TABLE ingest.communities IN ACCESS EXCLUSIVE MODE`) // aborts the query
	require.NoError(t, err)
	require.NoError(t, ddl.Rollback(t.Context()))
	require.NoError(t, <-done)
}

func TestService_LimitsConcurrencyPerClass(t *testing.T) {
	cfg := testConfig()
	cfg.MaxRequests = 2
	s, db := newService(t, cfg)
	db.Host(t, db.Community(t, "open"), "relay.example")
	c := serve(t, s)
	for _, tt := range []struct {
		slots    *limit.Shares
		rejected []string
	}{
		{s.querySlots, []string{callQuery, callCount}},
		{s.accessSlots, []string{callAccess}},
		{s.resolveSlots, []string{callResolve}},
	} {
		all, refusal := tt.slots.TryAcquire(limit.QuotaOwner{}, 2)
		require.Nil(t, refusal)
		for call, err := range callEach(t, c) {
			want := fault.Accepted
			if slices.Contains(tt.rejected, call) {
				want = fault.Overloaded
			}
			require.Equal(t, want, fault.ReasonOf(err), call)
		}
		_, err := c.ResolveName(t.Context(), &searchv1.ResolveNameRequest{Community: 1, Name: "a", Host: "relay.example"})
		require.Equal(t, tt.slots == s.querySlots, fault.ReasonOf(err) == fault.Overloaded,
			"NIP-05 lookups must not compete with host lookups")
		all.Release()
	}
}

// Blocked queries must leave connections free for access checks and host lookups.
func TestService_ReservesConnections(t *testing.T) {
	t.Parallel()
	cfg := testConfig()
	cfg.AcquireTimeout = shortTimeout
	s, db := newService(t, cfg)
	db.Host(t, db.Community(t, "open"), "relay.example")
	c := serve(t, s)
	var open []*pgxpool.Conn // warm the pool so that connecting does not cause timeouts
	for range s.db.Config().MaxConns {
		conn, err := s.db.Acquire(t.Context())
		require.NoError(t, err)
		open = append(open, conn)
	}
	for _, conn := range open {
		conn.Release()
	}
	lock, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	defer lock.Rollback(t.Context()) // unblocks the queries if the test fails
	_, err = lock.Exec(t.Context(), `LOCK TABLE ingest.events IN ACCESS EXCLUSIVE MODE`)
	require.NoError(t, err)

	slow := int(s.db.Config().MaxConns)
	done := make(chan error, slow)
	for range slow {
		go func() {
			_, err := c.Query(t.Context(), queryFor(1, principal(), nostr.Filter{}))
			done <- err
		}()
	}
	for range 2 { // one per reserved connection
		require.Equal(t, fault.Overloaded, fault.ReasonOf(<-done))
	}
	errs := callEach(t, c)
	require.Equal(t, fault.Overloaded, fault.ReasonOf(errs[callCount]))
	require.NoError(t, errs[callAccess])
	require.NoError(t, errs[callResolve])

	require.NoError(t, lock.Rollback(t.Context()))
	for range slow - 2 {
		require.NoError(t, <-done)
	}
}

func TestDrain_WaitsForInFlightRequests(t *testing.T) {
	s, _ := newService(t, testConfig())
	end, err := s.beginRequest(t.Context(), callQuery)
	require.NoError(t, err)
	drained := make(chan error, 1)
	go func() { drained <- s.Drain(t.Context()) }()
	require.Eventually(t, func() bool { // new requests fail once Drain is waiting
		other, err := s.beginRequest(t.Context(), callQuery)
		if err == nil {
			other(nil)
		}
		return err != nil
	}, time.Minute, time.Millisecond)
	select {
	case <-drained:
		require.Fail(t, "Drain returned with a request in flight")
	default:
	}
	end(nil)
	require.NoError(t, <-drained)
}

func TestRole_HasMinimalPrivileges(t *testing.T) {
	db := fixture.New(t.Context(), pgtest.New(t))
	community := db.Community(t, "open")
	db.Insert(t, community, nostrtest.Event(t, "alice"))
	pool := pgtest.NewAs(t, Role)
	for _, sql := range []string{
		`INSERT INTO ingest.communities (name) VALUES ('x')`,
		`UPDATE ingest.events SET kind = 1`,
		`DELETE FROM ingest.event_tags`,
		`TRUNCATE ingest.channel_members`,
		`SELECT * FROM commitlog.audit_records`,
		`UPDATE commitlog.heads SET seq = 0`,
		`CREATE TABLE ingest.x ()`,
	} {
		_, err := pool.Exec(t.Context(), sql)
		require.True(t, postgres.IsDenied(err), "%s: %v", sql, err)
	}
}
