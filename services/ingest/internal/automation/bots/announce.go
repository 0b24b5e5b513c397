package bots

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// A person can lose access without any write, as when a lease runs out. So no command posts these notices. A job
// compares each integration's state with the one that it last announced, which covers every way of leaving.

// Values of the announced columns, other than the empty string.
const (
	// stopped means that the webhook or workflow cannot act, because of its owner or the session that made it.
	stopped = "stopped"
	// exposed means that a bot's secret still works, although the person who issued it has left.
	exposed = "exposed"
	// unattended means that a bot's workflow has stopped, because it would pass a private channel's messages on for a
	// person who can no longer read them.
	unattended = "unattended"
)

// maxTold limits the admins whom one notice addresses.
const maxTold = 20

// absentAuthor is the author for whom the workflow i is unattended, or NULL.
const absentAuthor = `workflow.absent_author(i.community_id, i.channel_id, i.forwards_for, i.coauthors)`

// stateOf returns the state of the row i. roles lists the channel roles with which it can act.
func stateOf(owner, roles, hasSecret string) string {
	return `CASE WHEN workflow.is_revoked(i.community_id, i.made_by) OR (workflow.channel_role(
        i.community_id, i.channel_id, ` + owner + `, false) = ANY (` + roles + `)) IS NOT TRUE THEN '` + stopped + `'
    WHEN ` + hasSecret + ` AND ` + access.Bot("i.community_id", owner) + `
        AND (i.issued_by IS NULL OR NOT ` + access.Admitted("i.community_id", "i.issued_by") + `) THEN '` + exposed + `'
    ELSE '' END`
}

var (
	webhookState  = stateOf("i.creator", `'{owner,admin}'`, "true")
	workflowState = `CASE WHEN NOT i.enabled OR i.suspended OR NOT EXISTS (
        SELECT FROM ingest.events_by_id(i.community_id, i.version) AS e
        WHERE ` + access.Live("i.community_id", "e", access.DatabaseTime) + `) THEN ''
    WHEN ` + absentAuthor + ` IS NOT NULL THEN '` + unattended + `'
    ELSE ` + stateOf("i.owner",
		`CASE WHEN i.needs_admin THEN '{owner,admin}' ELSE '{owner,admin,member,guest,bot}' END::text[]`,
		"coalesce(i.secret_hash, i.signing_key) IS NOT NULL") + ` END`
	tokenState = `CASE WHEN ` + credential.IssuerLeft + ` THEN '` + exposed + `' ELSE '' END`
)

func isActive(community string) string {
	return `EXISTS (SELECT FROM ingest.communities c WHERE c.id = ` + community + ` AND c.archived_at IS NULL OFFSET 0)`
}

type changedChannel struct {
	Community tenant.ID
	Key       int64
	H         string
}

var sqlChangedChannels = stmt.Query1[int, changedChannel](`
SELECT q.community_id AS community, ch.id AS key, ch.h FROM (
    SELECT i.community_id, i.channel_id FROM workflow.webhooks i WHERE i.announced <> `+webhookState+`
    UNION
    SELECT i.community_id, i.channel_id FROM workflow.definitions i WHERE i.announced <> `+workflowState+`
) AS q
CROSS JOIN ingest.channels_by_id(q.community_id, q.channel_id) AS ch
WHERE ch.archived_at IS NULL AND ch.type <> 'dm' AND `+isActive("q.community_id")+` LIMIT $1`,
	stmt.Scans("definitions", "webhooks"))

// change is an integration or a token whose state has changed.
type change struct {
	State, Type, Name string
	// Person is whose loss of access has caused the change. It can be empty.
	Person string
	// ID and Owner are set for a webhook or a workflow.
	ID    uuid.UUID
	Owner nostr.PubKey
}

func nameOf(key string) string {
	return `coalesce((SELECT n.name FROM ingest.shown_names n WHERE n.community_id = $1 AND n.pubkey = ` + key + `), '')`
}

var sqlRecordChannel = stmt.Query2[tenant.ID, int64, change](`
WITH webhooks AS (
    UPDATE workflow.webhooks i SET announced = `+webhookState+`
    WHERE i.community_id = $1 AND i.channel_id = $2 AND i.announced <> `+webhookState+`
    RETURNING announced, 'webhook' AS type, id, name, creator AS owner, issued_by, NULL::bytea AS author
), workflows AS (
    UPDATE workflow.definitions i SET announced = `+workflowState+`
    WHERE i.community_id = $1 AND i.channel_id = $2 AND i.announced <> `+workflowState+`
    RETURNING announced, 'workflow' AS type, id, name, owner, issued_by, `+absentAuthor+` AS author
)
SELECT q.announced AS state, q.type, q.name, q.id, q.owner,
    `+nameOf(`CASE q.announced WHEN '`+stopped+`' THEN q.owner WHEN '`+exposed+`' THEN q.issued_by
        ELSE q.author END`)+` AS person
FROM (TABLE webhooks UNION ALL TABLE workflows) AS q ORDER BY q.type, q.name`,
	stmt.Uses("definitions_channel", "names_pkey", "webhooks_channel"))

var sqlChannelAdmins = stmt.Query3[tenant.ID, int64, int, nostr.PubKey](`
SELECT m.pubkey FROM ingest.channel_members m
WHERE m.community_id + 0 = $1 AND m.channel_id + 0 = $2
    AND ingest.list_position(m.role, m.added_at, m.pubkey) < '\x02' AND `+access.Admitted("$1", "m.pubkey")+`
ORDER BY ingest.list_position(m.role, m.added_at, m.pubkey) LIMIT $3`, stmt.Uses("channel_members_order"))

var sqlChangedBots = stmt.Query1[int, botRow](`
SELECT b.community_id AS community, b.pubkey, b.name FROM ingest.bots b
WHERE `+isActive("b.community_id")+` AND EXISTS (SELECT FROM ingest.credentials t
    WHERE t.community_id = b.community_id AND t.issuer = b.pubkey AND t.expires_at > now()
        AND t.announced <> `+tokenState+` OFFSET 0)
LIMIT $1`, stmt.Scans("bots"), stmt.Uses("credentials_issuer"))

var sqlRecordBot = stmt.Query2[tenant.ID, nostr.PubKey, change](`
UPDATE ingest.credentials t SET announced = `+tokenState+`
WHERE t.community_id = $1 AND t.issuer = $2 AND t.expires_at > now() AND t.announced <> `+tokenState+`
RETURNING t.announced AS state, 'token' AS type, t.name, `+nameOf("t.issued_by")+` AS person`,
	stmt.Uses("credentials_issuer", "names_pkey"), stmt.WallClock("at worst, a notice is late"))

var sqlModerators = stmt.Query2[tenant.ID, int, nostr.PubKey](`
SELECT m.pubkey FROM ingest.community_members m
WHERE m.community_id + 0 = $1 AND ingest.list_position(m.role, m.added_at, m.pubkey) < '\x02'
    AND `+access.Admitted("$1", "m.pubkey")+`
ORDER BY ingest.list_position(m.role, m.added_at, m.pubkey) LIMIT $2`, stmt.Uses("community_members_order"))

// Announce tells up to limit channels which of their webhooks and workflows have stopped, or have a secret that a
// leaver knows. It tells the admins the same about the tokens of up to limit bots. It returns how many channels and
// bots it has handled.
func (s *Server) Announce(ctx context.Context, limit int) (handled int, err error) {
	channels, err := sqlChangedChannels(limit).All(ctx, s.DB.Pool)
	if err != nil {
		return 0, fmt.Errorf("find changed integrations: %w", err)
	}
	bots, err := sqlChangedBots(limit).All(ctx, s.DB.Pool)
	if err != nil {
		return 0, fmt.Errorf("find changed tokens: %w", err)
	}
	tell := func(community tenant.ID, fn func(*txn.Tx) error) { // a community that is moving must not delay the others
		_, failure := s.DB.Modify(ctx, community, nostr.PubKey{}, fn)
		err = errors.Join(err, failure)
		if failure == nil {
			handled++
		}
	}
	for _, ch := range channels {
		tell(ch.Community, func(tx *txn.Tx) error { return tellChannel(ctx, tx, ch) })
	}
	for _, bot := range bots {
		tell(bot.Community, func(tx *txn.Tx) error { return tellOfTokens(ctx, tx, bot) })
	}
	return handled, err
}

// section lists the changes that have the given state under a heading. It is empty if there are none.
func section(changes []change, state, heading string) string {
	var list strings.Builder
	for _, c := range changes {
		if c.State != state {
			continue
		}
		list.WriteString("\n- " + c.Type + " " + markdown.Code(c.Name))
		if c.Person != "" {
			list.WriteString(" from " + markdown.Code(c.Person))
		}
	}
	if list.Len() == 0 {
		return ""
	}
	return heading + "\n" + list.String()
}

func emitNotice(ctx context.Context, tx *txn.Tx, h, text string, readers ...nostr.PubKey) error {
	// A draft is stored in its channel only if the transaction has loaded that.
	if ch, err := channel.Load(ctx, tx, h, nostr.PubKey{}); err != nil || !ch.Exists || tx.Key == nil {
		return err
	}
	// Buzz's clients attribute the relay's message to its first p tag.
	tags := append(userTags(append([]nostr.PubKey{tx.Key.PubKey()}, readers...)),
		nostr.Tag{"h", h}, nostr.Tag{kind.NoticeTag, "integrations"}, nostr.NonceTag())
	tx.Emit(txn.Draft{Kind: nostr.KindChat, Channel: h, Tags: tags, Content: text})
	return nil
}

func tellChannel(ctx context.Context, tx *txn.Tx, ch changedChannel) error {
	changes, err := sqlRecordChannel(tx.Community, ch.Key).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("record changed integrations: %w", err)
	}
	admins, err := sqlChannelAdmins(tx.Community, ch.Key, maxTold).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("list channel's admins: %w", err)
	}
	remedy := "An admin of this channel should rotate those secrets."
	if len(admins) == 0 {
		remedy = "This channel has no admin, so the community's admins have been asked to rotate or stop them."
	}
	text := markdown.Join("\n\n",
		section(changes, stopped, "These integrations have stopped, because their owner lost access or the session "+
			"that made them was revoked. An admin of this channel can resume each one by moving it to a bot. Its URL stays."),
		section(changes, unattended, "These workflows send this channel's messages elsewhere, and have stopped, because "+
			"a person who set them up or changed them can no longer read it. "+
			"An admin of this channel can check where each one sends "+
			"them, and resume it by moving it to its bot again."),
		section(changes, exposed, "These integrations still work, but the person who issued their secrets no longer has "+
			"access. "+remedy))
	if text == "" {
		return nil
	}
	if err := emitNotice(ctx, tx, ch.H, text, admins...); err != nil || len(admins) > 0 {
		return err
	}
	return escalate(ctx, tx, changes)
}

// escalate tells the moderators of a channel's exposed secrets. They may not be able to read the channel, so the notice
// names only IDs.
func escalate(ctx context.Context, tx *txn.Tx, changes []change) error {
	byBot := map[nostr.PubKey][]change{}
	for _, c := range changes {
		if c.State == exposed {
			c.Name = c.ID.String()
			byBot[c.Owner] = append(byBot[c.Owner], c)
		}
	}
	for bot, list := range byBot {
		text := section(list, exposed, "These integrations of this bot still work, but the person who issued their "+
			"secrets no longer has access, and their channel has no admin. If you can read that channel, rotate the "+
			"secrets. Otherwise, stop them with `apiary webhook revoke ID` or `apiary workflow disable ID`.")
		if err := tellModerators(ctx, tx, bot, text); err != nil {
			return err
		}
	}
	return nil
}

func tellOfTokens(ctx context.Context, tx *txn.Tx, bot botRow) error {
	changes, err := sqlRecordBot(tx.Community, bot.PubKey).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("record changed tokens: %w", err)
	}
	text := section(changes, exposed, "These tokens of the bot "+markdown.Code(bot.Name)+" still work, but the person "+
		"who issued them no longer has access. Create new tokens, and then revoke these.")
	if text == "" {
		return nil
	}
	return tellModerators(ctx, tx, bot.PubKey, text)
}

// tellModerators posts in each moderator's conversation with the bot.
func tellModerators(ctx context.Context, tx *txn.Tx, bot nostr.PubKey, text string) error {
	moderators, err := sqlModerators(tx.Community, maxTold).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("list moderators: %w", err)
	}
	tx.Actor = bot
	for _, moderator := range moderators {
		keys := []nostr.PubKey{bot, moderator}
		h, err := channel.FindDirect(ctx, tx, keys)
		if err == nil && h == "" {
			h = uuid.New().String()
			err = channel.CreateDirect(ctx, tx, h, keys)
		}
		if err != nil {
			return err
		}
		if err := emitNotice(ctx, tx, h, text, moderator); err != nil {
			return err
		}
	}
	return nil
}
