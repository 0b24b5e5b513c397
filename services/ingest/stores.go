package ingest

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/agents"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/eventquota"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/huddle"
	"github.com/apiary-relay/apiary/services/ingest/internal/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/oauth"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/reads"
	"github.com/apiary-relay/apiary/services/ingest/internal/relaykey"
	"github.com/apiary-relay/apiary/services/ingest/internal/repos"
	"github.com/apiary-relay/apiary/services/ingest/internal/retention"
	"github.com/apiary-relay/apiary/services/ingest/internal/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/signin/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
	"github.com/apiary-relay/apiary/services/ingest/internal/workflows"
)

// buildStores creates the feature stores and returns the registry of their commands.
func (s *Service) buildStores(db *pgxpool.Pool, key *nostr.SecretKey, meter metric.Meter) *command.Registry {
	commands := &command.Registry{}
	s.store = events.New(db, events.Config{
		Commands: commands,
		Key:      key,
		Publish: func(ctx context.Context, p events.Published) {
			s.publisher.Publish(ctx, p)
			s.agents.Committed(p)
		},
		OnRevoke: func(ctx context.Context, r txn.Revocation) { _ = s.announce(ctx, r) }, // announce logs failures
		OnRoster: s.announceRoster,
		Meter:    meter,
	})
	s.channels = channel.New(s.store,
		channel.Quota{Member: s.cfg.ChannelsPerMember, Community: s.cfg.ChannelsPerCommunity})
	s.members = membership.New(s.store, s.cfg.joinPolicy(key))
	s.people = account.New(s.store, s.keyring)
	previous, _ := nostr.ParsePubKey(s.cfg.PreviousRelayPubkey) // zero if unset
	s.relayKeys = relaykey.New(s.store, key, previous)
	s.repos = &repos.Store{DB: s.store, Key: key, MaxPerKey: s.cfg.RepositoriesPerKey}
	s.tokens = &credential.Server{DB: s.store, Now: s.now, Kept: s.metrics.kept}
	s.oauth = &oauth.Server{DB: s.store, Credentials: s.tokens}
	s.agents = agents.New(agents.Config{
		DB: s.store, Tokens: s.tokens, Keys: s.people, MaxAgents: s.cfg.AgentsPerOwner,
		Limits:    policy.Limits{Content: s.cfg.MaxContentSize, Skew: s.cfg.MaxClockSkew, Commands: commands},
		Broadcast: s.broadcast, Draining: s.draining,
		Turns: s.metrics.turns, Approvals: s.metrics.approvals, ModelTokens: s.metrics.modelTokens,
	})
	s.escrow = &escrow.Server{Server: s.tokens, EscrowedKey: s.people.EscrowedKey, WriteInTurn: s.agents.Write}
	s.groups = &groups.Store{DB: s.store, Wake: s.regrouped.Fire, Observe: s.metrics.recordGroupSync}
	s.people.OnClaims(func(ctx context.Context, tx *txn.Tx, p account.Person) error {
		return s.groups.FollowProvider(ctx, tx, p.PubKey)
	})
	s.people.OnClaims(func(ctx context.Context, tx *txn.Tx, p account.Person) error {
		return names.FollowProvider(ctx, tx, p.PubKey, p.Name)
	})
	s.names = &names.Server{DB: s.store}
	s.huddles = &huddle.Server{DB: s.store}
	s.identities = keytransfer.New(s.store, s.people, commands)
	s.identities.Observe = s.metrics.recordTransfer
	s.moderation = moderation.New(s.store)
	s.communities = communities.New(s.store, s.cfg.CommunitiesPerOwner)
	s.retention = &retention.Server{DB: s.store, Communities: s.communities}
	s.storage = &eventquota.Counter{DB: s.store, DefaultQuota: s.cfg.CommunityQuota}
	s.holds = &retention.Holds{DB: s.store, Communities: s.communities, OnExport: s.metrics.recordHoldExport}

	s.channels.Register(commands)
	channel.RegisterConversations(commands,
		channel.Quota{Member: s.cfg.ConversationsPerMember, Community: s.cfg.ConversationsPerCommunity})
	s.members.Register(commands)
	settings.Register(commands)
	s.identities.Register(commands)
	moderation.Register(commands)
	s.people.Register(commands)
	groups.Register(commands)
	reads.Register(commands)
	names.Register(commands)
	s.repos.Register(commands)
	workflows.Register(commands)
	huddle.Register(commands)
	s.agents.Register(commands)
	return commands
}
