package bots

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/workflows"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// movable is a webhook or a workflow in a channel that the caller can read.
type movable struct {
	H string
	// Manages is true if the caller may move it.
	Manages bool
	// Source and Version are those of a workflow's definition.
	Source  string
	Version nostr.ID
	// SavedAt is the highest created_at that the workflow's address has had, for any of its owners.
	SavedAt int64
}

func manages(owner string) string {
	return `workflow.manages($1, ch.id, ` + owner + `, $3) AND ch.type <> 'dm'`
}

var sqlWebhook = stmt.Query3[tenant.ID, uuid.UUID, nostr.PubKey, movable](`
SELECT ch.h, ` + manages("w.creator") + ` AS manages
FROM workflow.webhooks w CROSS JOIN ingest.channels_by_id($1, w.channel_id) AS ch
WHERE w.id = $2 AND w.community_id = $1 AND workflow.channel_role($1, ch.id, $3, false) IS NOT NULL`)

// sqlWorkflow chooses among workflows with one ID as the workflow service does.
var sqlWorkflow = stmt.Query3[tenant.ID, uuid.UUID, nostr.PubKey, movable](`
SELECT ch.h, `+manages("d.owner")+` AS manages, d.version, e.created_at AS saved_at,
    (SELECT v.source FROM workflow.versions v WHERE v.definition = d.key AND v.version = d.version)
FROM workflow.live_definitions d
CROSS JOIN ingest.channels_by_id($1, d.channel_id) AS ch
CROSS JOIN ingest.events_by_id($1, d.version) AS e
WHERE d.community_id = $1 AND d.id = $2 AND workflow.channel_role($1, ch.id, $3, false) IS NOT NULL
ORDER BY d.owner <> $3, d.created_at LIMIT 1`, stmt.Uses("definitions_id"))

type moveWebhookArgs struct {
	api.WebhookMove
	Community tenant.ID
	Session   string
}

// sqlMoveWebhook keeps the session that issued the secret, so that revoking it still suspends the webhook.
var sqlMoveWebhook = stmt.Exec[moveWebhookArgs](`
UPDATE workflow.webhooks w SET creator = @bot,
    issued_by = coalesce(w.issued_by, CASE WHEN NOT ` + access.Bot("@community", "w.creator") + ` THEN w.creator END),
    made_by = CASE WHEN w.made_by IS NULL OR workflow.is_revoked(@community, w.made_by) THEN nullif(@session, '')
        ELSE w.made_by END
WHERE w.id = @id AND w.community_id = @community`)

var errNotAdmin = fault.New(fault.Restricted,
	"only the channel's owners and admins may move this to a bot, and only while they can post there").
	WithCode(errcode.ChannelAdminRequired)

// authorizeMove returns what query finds, if tx.Actor may give it to the bot. noun names it in an error.
func authorizeMove(
	ctx context.Context, tx *txn.Tx, query *stmt.Rows[movable], noun string, bot nostr.PubKey,
) (movable, error) {
	m, err := query.One(ctx, tx.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return m, fault.New(fault.NotFound, noun+" not found")
	case err != nil:
		return m, fmt.Errorf("read %s: %w", noun, err)
	case !m.Manages:
		return m, errNotAdmin
	}
	if err := tx.CheckSignIn(ctx, stepup.None); err != nil {
		return m, err
	}
	return m, requireBot(ctx, tx.Reader, bot)
}

func (s *Server) moveWebhook(ctx context.Context, c httpapi.Caller, in api.WebhookMove) (api.Empty, error) {
	return api.Empty{}, s.Credentials.Modify(ctx, c, func(tx *txn.Tx) error {
		m, err := authorizeMove(ctx, tx, sqlWebhook(tx.Community, in.ID, tx.Actor), "webhook", in.Bot)
		if err != nil {
			return err
		}
		if err := channel.AddBot(ctx, tx, m.H, in.Bot); err != nil {
			return err
		}
		tx.Audit(audit.WebhookMoved, audit.Object{Type: "webhook", ID: in.ID.String()}.In(m.H).With("bot", in.Bot.String()))
		args := moveWebhookArgs{WebhookMove: in, Community: tx.Community, Session: c.Session}
		return tx.Run(ctx, "move webhook", sqlMoveWebhook(args))
	})
}

// moveWorkflow publishes the definition again as the bot's own event, so that it outlasts even the erasure of its
// author. Package workflows executes that event, and checks the caller's role again.
func (s *Server) moveWorkflow(
	ctx context.Context, c httpapi.Caller, in api.WorkflowMove,
) (out api.MovedWorkflow, err error) {
	var m movable
	err = s.Credentials.Modify(ctx, c, func(tx *txn.Tx) (err error) {
		if m, err = authorizeMove(ctx, tx, sqlWorkflow(tx.Community, in.ID, tx.Actor), "workflow", in.Bot); err != nil {
			return err
		}
		switch ch, err := findChannel(ctx, txn.Reader{Conn: tx.Conn, Community: tx.Community, Actor: in.Bot}, m.H); {
		case errors.Is(err, errNoChannel), err == nil && !ch.Member:
			return channel.AddBot(ctx, tx, m.H, in.Bot)
		default:
			return err
		}
	})
	if err != nil {
		return out, err
	}
	ev := &nostr.Event{
		Kind: nostr.KindWorkflow, PubKey: in.Bot, CreatedAt: max(time.Now().Unix(), m.SavedAt+1),
		Content: cmp.Or(in.Source, m.Source),
		Tags:    nostr.Tags{{"d", in.ID.String()}, {"h", m.H}, {nostr.RevisionTag, cmp.Or(in.Revision, m.Version).String()}},
	}
	if in.RotateSecrets {
		ev.Tags = append(ev.Tags, nostr.Tag{"rotate-secrets", "true"})
	} else if in.Source == "" {
		ev.Tags = append(ev.Tags, nostr.Tag{workflows.ReviewTag})
	}
	if err := s.checkLinks(ctx, c.Community, ev, m.H); err != nil {
		return out, err
	}
	caller := cmp.Or(c.Origin, origin.New(origin.Step{Means: origin.Key, Person: c.PubKey}))
	message, err := s.commit(origin.With(ctx, caller), c.Community, ev, nil)
	if err != nil {
		return out, err
	}
	out.Revision = ev.ID
	return out, decodeResponse(message, &out)
}

// checkLinks rejects a definition that would share one of the bot's uploads with channel h, whose readers may not have
// it. A link shares a file that the event's author has uploaded.
func (s *Server) checkLinks(ctx context.Context, community tenant.ID, ev *nostr.Event, h string) error {
	err := s.DB.Precheck(ctx, community, ev.PubKey, func(r txn.Reader) error {
		return credential.CheckFiles(ctx, r, api.Token{Issuer: ev.PubKey, Grant: api.Grant{Channels: []string{h}}}, ev)
	})
	if fault.ReasonOf(err) == fault.Invalid {
		return fault.New(fault.Invalid, "the workflow links to a file that the bot has not shared in this channel")
	}
	return err
}

// decodeResponse decodes the fields in a command's OK message.
func decodeResponse(message string, fields any) error {
	if err := json.Unmarshal([]byte(strings.TrimPrefix(message, "response:")), fields); err != nil {
		return fault.New(fault.Conflict, "another request made the same change at the same time; try again")
	}
	return nil
}
