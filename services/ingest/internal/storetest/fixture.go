// Package storetest runs ingest's feature packages against a real Postgres database in tests. Users
// are identified by their nostrtest names. Helpers fail the test on error.
package storetest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/agents"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/repos"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/workflows"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/huddle"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// maxAgents is the maximum number of agents per owner.
const maxAgents = 2

// Config holds the settings that tests can change with Fixture.Configure.
type Config struct {
	Events        events.Config
	Channels      channel.Quota
	Conversations channel.Quota
	JoinPolicy    *membership.JoinPolicy
	MaxOwned      int
}

// Fixture is one ingest replica's stores on a database that belongs to the test.
type Fixture struct {
	T testing.TB
	// Admin is a connection pool with unrestricted access.
	Admin *pgxpool.Pool
	// Community is the default community for helpers.
	Community tenant.ID

	Commands     *command.Registry
	Events       *events.Store
	Channels     *channel.Store
	Members      *membership.Store
	KeyTransfers *keytransfer.Store
	Moderation   *moderation.Store
	Communities  *communities.Store
	Repos        *repos.Store
	Groups       *groups.Store
	Huddles      *huddle.Server
	Credentials  *credential.Server
	Signer       *signer.Signer
	Agents       *agents.Server

	pool *pgxpool.Pool
	cfg  Config
}

// New returns a Fixture without a relay key. Its default community is open, has the host
// one.example and is owned by "owner".
func New(tb testing.TB) *Fixture {
	tb.Helper()
	f := &Fixture{T: tb, pool: pgtest.NewAs(tb, "apiary_ingest"), Admin: pgtest.New(tb)}
	f.build()
	f.Community = f.NewCommunity("one.example", api.AccessOpen)
	return f
}

func (f *Fixture) build() {
	f.Commands = &command.Registry{}
	f.cfg.Events.Commands = f.Commands
	f.Events = events.New(f.pool, f.cfg.Events)
	f.Channels = channel.New(f.Events, f.cfg.Channels)
	f.Members = membership.New(f.Events, f.cfg.JoinPolicy)
	f.Moderation = moderation.New(f.Events)
	f.Communities = communities.New(f.Events, f.cfg.MaxOwned)
	f.Repos = &repos.Store{DB: f.Events, Key: f.cfg.Events.Key}
	register(f.Commands, f.Channels, f.Members, f.Repos)
	f.KeyTransfers = keytransfer.New(f.Events, account.New(f.Events, nil), f.Commands)
	f.KeyTransfers.Register(f.Commands)
	channel.RegisterConversations(f.Commands, f.cfg.Conversations)
	f.Groups = &groups.Store{DB: f.Events, Wake: func() {}, Observe: func(context.Context, int, int) {}}
	groups.Register(f.Commands)
	f.Huddles = &huddle.Server{DB: f.Events}
	f.Credentials = &credential.Server{DB: f.Events, Now: time.Now}
	f.Signer = &signer.Signer{
		DB: f.Events, Limits: policy.Limits{Commands: f.Commands}, Now: time.Now, Submit: f.submit,
		MaxBytes: func() int { return wire.DefaultLimits().Frame },
	}
	f.buildAgents()
}

func (f *Fixture) buildAgents() {
	keyring, err := escrow.NewKeyring(strings.Repeat("s", 32))
	require.NoError(f.T, err)
	f.Agents = agents.New(agents.Config{
		DB: f.Events, Credentials: f.Credentials, Keys: account.New(f.Events, keyring), MaxAgents: maxAgents,
		Signer: f.Signer,
		Turns:  noop.Int64Counter{}, Approvals: noop.Int64Counter{}, ModelTokens: noop.Int64Counter{},
	})
	f.Agents.Register(f.Commands)
}

// submit stands in for the queues. An ephemeral event is only authorized, because a Fixture has no subscribers.
func (f *Fixture) submit(ctx context.Context, ve *policy.ValidatedEvent) policy.Verdict {
	if !ve.Event.Kind.IsEphemeral() {
		result, err := f.Events.Commit(ctx, []*policy.ValidatedEvent{ve})
		if err != nil {
			return policy.Overloaded
		}
		return result.Verdicts[0]
	}
	state, err := f.Events.ReadState(ctx, []*policy.ValidatedEvent{ve})
	if err != nil {
		return policy.Overloaded
	}
	return policy.Authorize(ve, state)
}

func register(r *command.Registry, channels *channel.Store, members *membership.Store, repositories *repos.Store) {
	channels.Register(r)
	members.Register(r)
	settings.Register(r)
	moderation.Register(r)
	repositories.Register(r)
	workflows.Register(r, &escrow.Keyring{})
	huddle.Register(r)
}

// Parser returns a parser for all commands. It needs no database.
func Parser() policy.CommandParser {
	r := &command.Registry{}
	register(r, channel.New(nil, channel.Quota{}), membership.New(nil, nil), &repos.Store{})
	keytransfer.New(nil, account.New(nil, nil), r).Register(r)
	channel.RegisterConversations(r, channel.Quota{})
	return r
}

// Check runs policy.Check on an event submitted by its author to community 1 at nostrtest.Epoch.
func Check(ev *nostr.Event) (*policy.ValidatedEvent, policy.Verdict) {
	s := policy.Submission{Community: 1, Raw: nostrtest.Raw(ev), Principal: []nostr.PubKey{ev.PubKey}}
	return policy.Check(s, ev, policy.Limits{Commands: Parser()}, time.Unix(nostrtest.Epoch, 0))
}

// Configure changes the settings and rebuilds the stores, like a restart.
func (f *Fixture) Configure(change func(*Config)) *Fixture {
	change(&f.cfg)
	f.build()
	return f
}

// WithKey configures the relay key "relay".
func (f *Fixture) WithKey() *Fixture {
	return f.Configure(func(c *Config) { c.Events.Key = nostrtest.Key("relay") })
}

// OnPublish sets the receiver of what transactions add to the logs.
func (f *Fixture) OnPublish(fn func(events.Published)) {
	f.Configure(func(c *Config) { c.Events.Publish = func(_ context.Context, p events.Published) { fn(p) } })
}

// RecordRevocations returns a slice that collects all revocations from now on.
func (f *Fixture) RecordRevocations() *[]txn.Revocation {
	var all []txn.Revocation
	f.Configure(func(c *Config) {
		c.Events.OnRevoke = func(_ context.Context, r txn.Revocation) { all = append(all, r) }
	})
	return &all
}

// Replica returns another replica with the same database and settings, and its own connections.
func (f *Fixture) Replica() *Fixture {
	replica := *f
	replica.pool = pgtest.NewAs(f.T, "apiary_ingest")
	replica.build()
	return &replica
}

// Key returns a user's public key as a query parameter or request field.
func Key(name string) []byte {
	key := nostrtest.PubKey(name)
	return key[:]
}

// Caller returns a user of the default community, as the gateway describes them.
func (f *Fixture) Caller(name string) httpapi.Caller {
	return httpapi.Caller{Community: f.Community, PubKey: nostrtest.PubKey(name)}
}
