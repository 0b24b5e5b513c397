package ingest

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/diagnose"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/offboarding"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/personaldata"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/relaykey"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/retention"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/trash"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/agents"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/bots"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/entrust"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/repos"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/workflows"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/huddle"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/later"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/reads"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/oauth"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/eventquota"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// buildStores creates the feature stores and registers their commands.
func (s *Service) buildStores(db *pgxpool.Pool, key *nostr.SecretKey, meter metric.Meter) {
	commands := &command.Registry{}
	s.store = events.New(db, events.Config{
		Commands: commands,
		Key:      key,
		Publish: func(ctx context.Context, p events.Published) {
			s.publisher.Publish(ctx, p)
			s.demand.NoteCommit()
			s.agents.Committed(p)
			s.waker.Committed(p)
			traceMessages(ctx, p)
		},
		OnRevoke: func(ctx context.Context, r txn.Revocation) { _ = s.announce(ctx, r) }, // announce logs failures
		OnRoster: s.announceRoster,

		OnHistoryChange: s.rewritten.Fire,
		Meter:           meter,
	})
	s.channels = channel.New(s.store,
		channel.Quota{Member: s.cfg.ChannelsPerMember, Community: s.cfg.ChannelsPerCommunity})
	s.members = membership.New(s.store, s.cfg.joinPolicy(key))
	s.members.OnOwnerInvite = settings.CloseUnclaimed
	s.accounts = account.New(s.store, s.keyring)
	previous, _ := nostr.ParsePubKey(s.cfg.PreviousRelayPubkey) // zero if unset
	s.relayKeys = relaykey.New(s.store, key, previous)
	s.repos = &repos.Store{DB: s.store, Key: key, MaxPerKey: s.cfg.RepositoriesPerKey}
	s.credentials = &credential.Server{DB: s.store, Now: s.now, Kept: s.metrics.kept}
	s.oauth = &oauth.Server{DB: s.store, Credentials: s.credentials}
	s.signer = &signer.Signer{
		DB: s.store, Now: s.now, MaxBytes: s.maxEventBytes, Submit: s.submit, Observe: s.metrics.recordVerdict,
		Limits: policy.Limits{Content: s.cfg.MaxContentSize, Skew: s.cfg.MaxClockSkew, Commands: commands},
	}
	s.later = &later.Store{Signer: s.signer}
	s.agents = agents.New(agents.Config{
		DB: s.store, Credentials: s.credentials, Keys: s.accounts, MaxAgents: s.cfg.AgentsPerOwner,
		Signer: s.signer, Draining: s.draining,
		Turns: s.metrics.turns, Approvals: s.metrics.approvals, ModelTokens: s.metrics.modelTokens,
	})
	s.bots = &bots.Server{
		DB: s.store, Credentials: s.credentials, Keys: s.accounts, Signer: s.signer,
		Mentions: limit.NewShares(meter, "ingest.bot-mentions", bots.MentionRates),
	}
	s.entrust = &entrust.Server{
		Server: s.credentials, Signer: s.signer, Accounts: s.accounts, Agents: s.agents, Bots: s.bots, RelayKey: key,
	}
	s.groups = &groups.Store{DB: s.store, Wake: s.regrouped.Fire, Observe: s.metrics.recordGroupSync}
	s.accounts.OnClaims(func(ctx context.Context, tx *txn.Tx, p account.Person) error {
		return s.groups.FollowProvider(ctx, tx, p.PubKey)
	})
	s.accounts.OnClaims(func(ctx context.Context, tx *txn.Tx, p account.Person) error {
		return names.FollowProvider(ctx, tx, p.PubKey, p.Name)
	})
	s.accounts.OnActivation(func(ctx context.Context, tx *txn.Tx, p account.Person) error {
		if err := offboarding.FollowAccount(ctx, tx, p); err != nil {
			return err
		}
		return s.groups.FollowProvider(ctx, tx, p.PubKey)
	})
	s.names = &names.Server{DB: s.store}
	s.huddles = &huddle.Server{DB: s.store}
	s.keyTransfers = keytransfer.New(s.store, s.accounts, commands)
	s.keyTransfers.Observe = s.metrics.recordTransfer
	s.moderation = moderation.New(s.store)
	s.communities = communities.New(s.store, s.cfg.CommunitiesPerOwner)
	s.retention = &retention.Server{DB: s.store, Communities: s.communities, Log: s.log}
	s.eventQuota = &eventquota.Counter{DB: s.store, DefaultQuota: s.cfg.CommunityQuota}
	s.headroom = diagnose.Headroom(s.store.Pool, diagnose.Quotas{
		Channels: s.cfg.ChannelsPerCommunity, Conversations: s.cfg.ConversationsPerCommunity,
		EventSize: s.cfg.CommunityQuota,
	})
	s.holds = &retention.Holds{DB: s.store, Communities: s.communities, OnExport: s.metrics.recordHoldExport}
	s.trash = &trash.Server{DB: s.store, Communities: s.communities}
	s.personalData = &personaldata.Server{DB: s.store, Communities: s.communities, Wake: func() {
		s.vanished.Fire()
		s.erased.Fire()
	}}

	s.channels.Register(commands)
	channel.RegisterConversations(commands,
		channel.Quota{Member: s.cfg.ConversationsPerMember, Community: s.cfg.ConversationsPerCommunity})
	s.members.Register(commands)
	settings.Register(commands)
	s.keyTransfers.Register(commands)
	moderation.Register(commands)
	s.accounts.Register(commands)
	groups.Register(commands)
	reads.Register(commands)
	s.later.Register(commands)
	names.Register(commands)
	s.repos.Register(commands)
	workflows.Register(commands, s.keyring)
	huddle.Register(commands)
	s.agents.Register(commands)
	bots.Register(commands)
}
