// Package bots manages the community's bots, decides what their tokens may write, and serves Slack's Web API.
//
// The relay holds a bot's key, as it does a hosted agent's. Admins issue a bot's tokens, and admins may not read
// private channels, so a bot must not become their way in:
//
//   - Its tokens have no scope that reads, and no response has text that a member of a private channel wrote there.
//   - No warning depends on who is in a private channel, and a token's last problem has no name or text of one.
//   - Only the token that created a private channel adds people to it, and only until a person posts there.
//   - It has no role in the community, can archive only a channel that it created, and its access cannot be
//     transferred to another key.
//   - Its webhooks and workflows are managed by the admins of their channels, and not by whoever has its tokens.
//   - Its workflows pass a private channel's messages on only while the person who last changed them can read those.
//
// A bot's secrets outlive the person who issued them. [Server.Announce] tells those who must rotate them.
package bots

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/delegation"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type insertArgs struct {
	Community tenant.ID
	Bot       nostr.PubKey
	Name      string
	SealedKey []byte
}

var sqlInsert = stmt.Exec[insertArgs](`
INSERT INTO ingest.bots (community_id, pubkey, name, sealed_key) VALUES (@community, @bot, @name, @sealed_key)`)

type namedBot struct {
	PubKey nostr.PubKey
	Name   string
}

var sqlList = stmt.Query1[tenant.ID, namedBot](`
SELECT pubkey, name FROM ingest.bots WHERE community_id = $1 ORDER BY ingest.fold_case(name), pubkey`,
	stmt.ScansCommunity("bots"))

type botChannel struct {
	H, Name string
	Visible bool
}

// sqlChannelsOf returns the channels of bot $2, and whether user $3 can see each.
var sqlChannelsOf = stmt.Query3[tenant.ID, nostr.PubKey, nostr.PubKey, botChannel](`
SELECT ch.h, ch.name, `+access.SeesChannel("$1", "ch", "$3")+` AS visible
FROM (SELECT channel_id FROM ingest.channel_members WHERE community_id = $1 AND pubkey = $2 OFFSET 0) AS m
CROSS JOIN ingest.channels_by_id($1, m.channel_id) AS ch
WHERE ch.type <> 'dm' AND ch.deleted_at IS NULL ORDER BY ingest.fold_case(ch.name), ch.h`,
	stmt.Uses("channel_members_pubkey"))

var sqlDelete = stmt.Exec2[tenant.ID, nostr.PubKey](`DELETE FROM ingest.bots WHERE community_id = $1 AND pubkey = $2`)

// sqlForgetIssuer removes user $2 from the secrets that they issued, which keep working.
var sqlForgetIssuer = stmt.Exec2[tenant.ID, nostr.PubKey](`
WITH tokens AS (
    UPDATE ingest.credentials SET issued_by = NULL WHERE community_id = $1 AND issued_by = $2
        AND issuer = ANY (ARRAY(SELECT pubkey FROM ingest.bots WHERE community_id = $1))
), webhooks AS (
    UPDATE workflow.webhooks SET issued_by = NULL
    WHERE community_id = $1 AND public.whole_community(community_id) AND issued_by = $2
)
UPDATE workflow.definitions SET issued_by = NULL
WHERE community_id = $1 AND public.whole_community(community_id) AND issued_by = $2`,
	stmt.Uses("credentials_issuer"), stmt.ScansCommunity("bots", "definitions", "webhooks"))

type botRow struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	Name      string
}

var sqlNameless = stmt.Query0[botRow](`
SELECT b.community_id AS community, b.pubkey, b.name FROM ingest.bots b
WHERE NOT EXISTS (SELECT FROM ingest.addresses_by_key(b.community_id, 0, b.pubkey, ''))
    AND `+access.Admitted("b.community_id", "b.pubkey"), stmt.Scans("bots"))

var (
	errNoBot     = fault.New(fault.NotFound, "bot not found")
	errNameTaken = fault.New(fault.Exists, "a member already has this name; choose another").WithCode(errcode.NameTaken)
	errTooMany   = fault.New(fault.Restricted,
		fmt.Sprintf("too many bots (maximum %d); delete one first", api.MaxBots)).WithCode(errcode.LimitReached)
)

// Server serves the operations on bots. All fields are required. It is safe for concurrent use.
type Server struct {
	DB          *events.Store
	Credentials *credential.Server
	Keys        *account.Store
	Signer      *signer.Signer
	// Mentions has the policy MentionRates.
	Mentions *limit.Shares
}

// Handle registers the operations.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.CreateBot, s.create)
	m.Handle(api.ListBots, s.list)
	m.Handle(api.DeleteBot, s.delete)
	m.Handle(api.CreateBotToken, s.createToken)
	m.Handle(api.KeepBotToken, s.keepToken)
	m.Handle(api.MoveWebhook, s.moveWebhook)
	m.Handle(api.MoveWorkflow, s.moveWorkflow)
	m.Handle(api.OpenSlackUpload, s.openUpload)
	m.Handle(api.FinishSlackUpload, s.finishUpload)
	m.HandleRaw(s.slackHandler(m), api.CallSlack, api.CallSlackWithGet)
}

// Register makes an erasure cover the secrets that the person issued, and their Slack ID. An erased user can itself be
// a bot.
func Register(r *command.Registry) {
	r.OnVanish(func(ctx context.Context, tx *txn.Tx) error {
		if err := tx.Run(ctx, "delete bot", sqlDelete(tx.Community, tx.Actor)); err != nil {
			return err
		}
		if err := tx.Run(ctx, "forget Slack ID", sqlForgetSlackID(tx.Community, tx.Actor)); err != nil {
			return err
		}
		// Other systems depend on a webhook, so it stays for its channel's admins to resume.
		suspend := delegation.SuspendWebhooks(tx.Community, [][]byte{tx.Actor[:]})
		if err := tx.Run(ctx, "stop webhooks", suspend); err != nil {
			return err
		}
		return tx.Run(ctx, "forget issuer", sqlForgetIssuer(tx.Community, tx.Actor))
	})
}

// administer calls fn under the community lock, if the caller is a moderator with a recent sign-in.
func (s *Server) administer(ctx context.Context, c httpapi.Caller, fn func(*txn.Tx) error) error {
	_, err := membership.AsModerator(ctx, s.DB, c.Community, c.PubKey, stepup.None, fn)
	return err
}

func requireBot(ctx context.Context, r txn.Reader, key nostr.PubKey) error {
	bot, err := r.IsBot(ctx, key)
	if err == nil && !bot {
		return errNoBot
	}
	return err
}

func (s *Server) create(ctx context.Context, c httpapi.Caller, in api.BotRequest) (api.Bot, error) {
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		return api.Bot{}, err
	}
	bot := api.Bot{PubKey: key.PubKey(), Name: in.Name, Tokens: []api.BotToken{}}
	err = s.administer(ctx, c, func(tx *txn.Tx) error {
		switch others, err := sqlList(tx.Community).All(ctx, tx.Conn); {
		case err != nil:
			return fmt.Errorf("list bots: %w", err)
		case slices.ContainsFunc(others, func(b namedBot) bool { return mention.Fold(b.Name) == mention.Fold(in.Name) }):
			return fault.New(fault.Exists, fmt.Sprintf("a bot named %q already exists", in.Name))
		case len(others) >= api.MaxBots:
			return errTooMany
		}
		if taken, err := names.IsTaken(ctx, tx.Reader, in.Name); err != nil || taken {
			return cmp.Or[error](err, errNameTaken)
		}
		sealed, err := s.Keys.SealAgentKey(ctx, tx.Reader, key)
		if err != nil {
			return err
		}
		args := insertArgs{Community: tx.Community, Bot: bot.PubKey, Name: in.Name, SealedKey: sealed}
		if err := tx.Run(ctx, "store bot", sqlInsert(args)); err != nil {
			return err
		}
		tx.Audit(audit.BotCreated, audit.User(bot.PubKey))
		return tx.BumpACL(ctx, bot.PubKey)
	})
	if err != nil {
		return api.Bot{}, err
	}
	_ = s.publishProfile(ctx, c.Community, bot.PubKey, bot.Name) // PublishProfiles tries again
	return bot, nil
}

func (s *Server) publishProfile(ctx context.Context, community tenant.ID, bot nostr.PubKey, name string) error {
	profile, _ := json.Marshal(map[string]any{"name": name, "display_name": name, "bot": true}) // NIP-24
	ev := &nostr.Event{Kind: nostr.KindMetadata, PubKey: bot, CreatedAt: time.Now().Unix(), Content: string(profile)}
	_, err := s.commit(ctx, community, ev, nil)
	return err
}

// PublishProfiles publishes the profiles that bots lack, for example because a replica stopped while it created one.
func (s *Server) PublishProfiles(ctx context.Context) error {
	list, err := sqlNameless().All(ctx, s.DB.Pool)
	for _, b := range list {
		failure := s.publishProfile(ctx, b.Community, b.PubKey, b.Name)
		if _, rejected := errors.AsType[*txn.RejectedError](failure); !rejected {
			err = errors.Join(err, failure)
		}
	}
	return err
}

func (s *Server) list(ctx context.Context, c httpapi.Caller, _ api.Empty) (api.BotList, error) {
	out := api.BotList{Bots: []api.Bot{}}
	err := s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		role, err := r.ActiveRole(ctx, r.Actor)
		if err != nil || role == access.RoleGuest {
			return err
		}
		named, err := sqlList(r.Community).All(ctx, r.Conn)
		if err != nil {
			return fmt.Errorf("list bots: %w", err)
		}
		out.Bots = make([]api.Bot, len(named))
		for i, b := range named {
			out.Bots[i] = api.Bot{PubKey: b.PubKey, Name: b.Name, Tokens: []api.BotToken{}}
			if !role.Moderates() {
				continue
			}
			if err := describeToModerator(ctx, r, &out.Bots[i]); err != nil {
				return err
			}
		}
		return nil
	})
	return out, err
}

// describeToModerator adds a bot's tokens and channels.
func describeToModerator(ctx context.Context, r txn.Reader, bot *api.Bot) (err error) {
	if bot.Tokens, err = credential.BotTokens(ctx, r, bot.PubKey); err != nil {
		return err
	}
	return sqlChannelsOf(r.Community, bot.PubKey, r.Actor).Each(ctx, r.Conn, func(ch botChannel) error {
		if ch.Visible {
			bot.Channels = append(bot.Channels, api.BotChannel{ID: ch.H, Name: ch.Name})
		} else {
			bot.HiddenChannels++
		}
		return nil
	})
}

func (s *Server) delete(ctx context.Context, c httpapi.Caller, in api.BotRef) (api.Empty, error) {
	return api.Empty{}, s.administer(ctx, c, func(tx *txn.Tx) error {
		if err := requireBot(ctx, tx.Reader, in.Bot); err != nil {
			return err
		}
		return Delete(ctx, tx, in.Bot)
	})
}

// Delete deletes a bot and its tokens. It requires the community lock.
func Delete(ctx context.Context, tx *txn.Tx, bot nostr.PubKey) error {
	if err := membership.Remove(ctx, tx, bot); err != nil {
		return err
	}
	if err := tx.Run(ctx, "delete bot", sqlDelete(tx.Community, bot)); err != nil {
		return err
	}
	tx.Audit(audit.BotDeleted, audit.User(bot))
	return tx.Revoke(ctx, bot)
}

func (s *Server) createToken(
	ctx context.Context, c httpapi.Caller, in api.BotTokenRequest,
) (token api.BotToken, err error) {
	err = s.administer(ctx, c, func(tx *txn.Tx) (err error) {
		if err := requireBot(ctx, tx.Reader, in.Bot); err != nil {
			return err
		}
		token, err = credential.IssueForBot(ctx, tx, in)
		return err
	})
	return token, err
}

func (s *Server) keepToken(ctx context.Context, c httpapi.Caller, in api.BotTokenRef) (api.Empty, error) {
	return api.Empty{}, s.administer(ctx, c, func(tx *txn.Tx) error { return credential.KeepForBot(ctx, tx, in) })
}
