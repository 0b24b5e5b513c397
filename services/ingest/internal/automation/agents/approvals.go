package agents

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// approvalTTL is how long the owner has to decide.
	approvalTTL = time.Hour
	// maxApprovals limits the cards of all attempts at one prompt.
	maxApprovals = 100

	ofTurn = `
FROM ingest.turn_approvals WHERE community_id = @community AND agent = @agent AND prompt = @prompt AND turn = @turn`
)

type approvalArgs struct {
	attempt
	ID nostr.ID
}

var sqlApproval = stmt.Query[approvalArgs, api.TurnApproval](`
SELECT encode(id, 'hex') AS id, status, result` + ofTurn + ` AND id = @id`)

var sqlCountApprovals = stmt.Query3[tenant.ID, nostr.PubKey, nostr.ID, int](`
SELECT count(*) FROM ingest.turn_approvals WHERE community_id = $1 AND agent = $2 AND prompt = $3`,
	stmt.Uses("turn_approvals_turn"))

type openedConversation struct {
	Result     string
	Recipients []string
}

// sqlOpened returns the result and the participants of the conversations that the turn has opened.
var sqlOpened = stmt.Query[attempt, openedConversation](`
SELECT result, recipients`+ofTurn+` AND status = 'granted' AND recipients <> '{}'`,
	stmt.Uses("turn_approvals_turn"))

type insertApprovalArgs struct {
	attempt
	ID, Ref              nostr.ID
	Event                []byte
	Recipients           []string
	Expires, Destination int64
	Private              bool
	Repository           string
}

var sqlInsertApproval = stmt.Exec[insertApprovalArgs](`
INSERT INTO ingest.turn_approvals
    (community_id, agent, prompt, turn, id, ref, event, recipients, expires_at, destination, destination_private,
    repository)
VALUES (@community, @agent, @prompt, @turn, @id, @ref, @event, @recipients, to_timestamp(@expires::bigint),
    @destination, @private, @repository)`)

var sqlOwnerReads = stmt.Query3[tenant.ID, int64, nostr.PubKey, bool](`
SELECT EXISTS (SELECT FROM ingest.channels ch WHERE ch.community_id = $1 AND ch.id = $2
    AND ` + access.SeesChannel("$1", "ch", "$3") + `)`)

var sqlAttemptStart = stmt.Query2[tenant.ID, string, time.Time](`
SELECT created_at FROM ingest.credentials WHERE community_id = $1 AND id = $2`)

// Values of api.TurnApproval.Status.
const (
	pending = string(api.StatusPending)
	granted = string(api.StatusGranted)
	denied  = string(api.StatusDenied)
)

var (
	errNoApproval = fault.New(fault.NotFound, "approval not found")
	errNotTurn    = fault.New(fault.Restricted, "this operation requires a turn's credential").
			WithCode(errcode.ScopeRequired)
	errNoApprover = fault.New(fault.Restricted,
		"this needs the approval of the agent's owner, who cannot read this thread")
	errNotInDestination = fault.New(fault.Restricted, "the agent is not a member of that channel").
				WithCode(errcode.ChannelMembershipRequired)
	errDestinationChanged = fault.New(fault.Restricted, "the channel was replaced or opened after the agent asked")
	errAskerLeft          = fault.New(fault.Restricted, "the person who asked may no longer prompt the agent here")
	errTooManyApprovals   = fault.New(fault.Restricted,
		fmt.Sprintf("too many approvals in one turn (maximum %d)", maxApprovals))
)

// request is a question to an agent's owner.
type request struct {
	id              nostr.ID
	tool, arguments string
	// summary describes it in Markdown.
	summary string
	// event is the JSON of the held event, or nil if the agent only reports what it will do.
	event      []byte
	recipients []string
	// destination is the database key of the held event's channel, or 0. private is that channel's visibility.
	destination int64
	private     bool
	// repository is the name of the repository in destination that the turn asks to push to, if any.
	repository string
}

// heldWrite is the arguments of a held event's card.
type heldWrite struct {
	Channel     string     `json:"channel,omitempty"`
	ChannelName string     `json:"channel_name,omitempty"`
	Readers     string     `json:"readers,omitempty"`
	To          []string   `json:"to,omitempty"`
	Text        string     `json:"text"`
	Kind        nostr.Kind `json:"kind,omitempty"`
	Tags        nostr.Tags `json:"tags,omitempty"`
}

// approval returns an approval of t's latest attempt, or pgx.ErrNoRows.
func (t *turn) approval(ctx context.Context, r txn.Reader, id nostr.ID) (api.TurnApproval, error) {
	return sqlApproval(approvalArgs{attempt: t.attempt(), ID: id}).One(ctx, r.Conn)
}

// hold stores ev until the owner decides, and returns errHeld. For an event that is no longer pending, it
// returns the outcome.
func (s *Server) hold(
	ctx context.Context, t *turn, ev *nostr.Event, post *credential.Request,
) (result string, err error) {
	ev.Sig = nostr.Sig{}
	q := request{id: ev.ID, tool: toolNames[ev.Kind], event: ev.AppendJSON(nil), recipients: []string{}}
	if len(q.event) > maxHeldBytes {
		return "", fault.New(fault.Invalid, fmt.Sprintf("too large for an approval (maximum %d bytes)", maxHeldBytes))
	}
	// The channel's rules apply only after a grant. They would tell the turn about channels that it cannot read.
	sub := policy.Submission{Community: t.Community, Principal: []nostr.PubKey{t.Agent}}
	ve, v := policy.Check(sub, ev, s.Signer.Limits, time.Now())
	if v.Accepted() {
		v = ve.CheckStrict(false)
	}
	if !v.Accepted() {
		return "", v.Fault(nil)
	}
	var status string
	id := ev.ID
	_, err = s.DB.ModifyActive(ctx, t.Community, t.Agent, func(tx *txn.Tx) error {
		channels, err := t.permit(ctx, tx, ev)
		if err != nil {
			return err
		}
		err = post.Record(ctx, tx, ev)
		repeated, isRetry := errors.AsType[*credential.RepeatedError](err)
		if isRetry {
			id = repeated.First
		} else if err != nil {
			return err
		}
		known, err := t.approval(ctx, tx.Reader, id)
		if !errors.Is(err, pgx.ErrNoRows) {
			status = known.Status
			result = known.Result
			return err
		}
		if isRetry { // the first request needed no approval
			return repeated
		}
		if result, err = q.describe(ctx, tx, t, ve, channels); err != nil || result != "" {
			status = granted
			return err
		}
		status = pending
		return ask(ctx, tx, t, q)
	})
	switch {
	case err != nil:
		return "", err
	case status == pending:
		return "", errHeld
	case status != granted:
		return "", fault.New(fault.Restricted, strings.TrimSpace("the approval was "+status+". "+result))
	case id != ev.ID:
		return "", &credential.RepeatedError{First: id}
	}
	return result, nil
}

// describe fills in what the card says about c. If c opens a conversation that the owner has already let t
// open, it returns the response to that instead.
func (q *request) describe(
	ctx context.Context, tx *txn.Tx, t *turn, ve *policy.ValidatedEvent, channels []string,
) (string, error) {
	w := heldWrite{Channel: ve.Channel, Text: ve.Event.Content, Kind: ve.Event.Kind, Tags: ve.Event.Tags}
	if ve.Event.Kind == nostr.KindOpenConversation {
		for _, key := range taggedKeys(ve.Event, "p") {
			w.To = append(w.To, key.String())
		}
		q.recipients = w.To
	}
	var opened string
	err := sqlOpened(t.attempt()).Each(ctx, tx.Conn, func(dm openedConversation) error {
		if slices.Equal(dm.Recipients, q.recipients) {
			opened = dm.Result
		}
		if ve.Channel != "" && strings.Contains(dm.Result, `"channel_id":"`+ve.Channel+`"`) {
			w.To = slices.Clone(dm.Recipients)
		}
		return nil
	})
	if err != nil || opened != "" {
		return opened, err
	}
	if err := q.bind(ctx, tx, &w, channels); err != nil {
		return "", err
	}
	destination := "channel " + ve.Channel
	switch {
	case w.To != nil:
		destination = "a conversation with " + strings.Join(w.To, ", ")
	case w.ChannelName != "":
		destination = "#" + w.ChannelName
	}
	q.summary = fmt.Sprintf("An agent asks to %s: %s.", strings.ReplaceAll(q.tool, "_", " "), destination)
	if w.Readers != "" {
		q.summary += " Readers: " + w.Readers + "."
	}
	q.arguments = encode(w)
	return "", nil
}

// bind records the channel of w in q, and describes it in w. Anyone can give a channel a familiar name, so the
// agent, which is tx.Actor, must be a member. channels are those that the turn can read.
func (q *request) bind(ctx context.Context, tx *txn.Tx, w *heldWrite, channels []string) error {
	if w.Channel == "" {
		return nil
	}
	ch, err := channel.Load(ctx, tx, w.Channel, nostr.PubKey{})
	if err != nil {
		return err
	}
	if ch.ActorRole == "" {
		return errNotInDestination
	}
	q.destination = ch.ID
	q.private = ch.Private
	w.Readers = "everyone who can read open channels"
	if ch.Private {
		w.Readers = "only its members (private)"
	}
	// The thread's readers see the card, so it gives the name and size only of a channel that they can read.
	if slices.Contains(channels, w.Channel) {
		w.ChannelName = ch.Name
		if ch.Private {
			w.Readers = fmt.Sprintf("its %d members (private)", ch.Members)
		}
	}
	return nil
}

// encode returns v as JSON that people can read.
func encode(v any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(v) //nolint:errchkjson // the values are strings, numbers and lists of them
	return strings.TrimSuffix(text.String(), "\n")
}

// ask stores q and posts its card in t's thread.
func ask(ctx context.Context, tx *txn.Tx, t *turn, q request) error {
	reads, err := sqlOwnerReads(tx.Community, t.Channel, t.Owner).One(ctx, tx.Conn)
	if err != nil {
		return err
	}
	count, err := sqlCountApprovals(t.Community, t.Agent, t.ID).One(ctx, tx.Conn)
	switch {
	case err != nil:
		return err
	case tx.Key == nil:
		return policy.NoKey.Fault(nil)
	case !reads:
		return errNoApprover
	case count >= maxApprovals:
		return errTooManyApprovals
	}
	if _, err := channel.Load(ctx, tx, t.H, t.Agent); err != nil { // the card's envelope needs its state
		return err
	}
	token := uuid.New()
	ref := api.ApprovalRef(token)
	started, err := sqlAttemptStart(tx.Community, t.Credential).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read turn's lease: %w", err)
	}
	// The card must not promise more time than the turn has left.
	expires := min(tx.Now+int64(approvalTTL.Seconds()), started.Add(maxTurnTime).Unix())
	tx.Emit(txn.Draft{
		Kind: nostr.KindApprovalRequested, Channel: t.H,
		Tags: nostr.Tags{
			{"d", ref.String()},
			{"p", t.Owner.String()},
			{"h", t.H},
			{"agent", t.Agent.String()},
		},
		Content: encode(map[string]any{
			"token": token, "message": q.summary, "step_id": q.tool, "approver_spec": t.Owner.String(),
			"expires_at": expires, "requested_by": t.Asker.String(), "prompt": t.ID.String(),
			"agent": t.Agent.String(), "tool": q.tool, "arguments": q.arguments,
			"verified": q.event != nil || q.repository != "",
		}),
	}.InThread(t.root()))
	tx.Audit(audit.ApprovalRequested, t.object().With("approval_ref", ref.String()))
	return tx.Run(ctx, "store approval", sqlInsertApproval(insertApprovalArgs{
		attempt: t.attempt(), ID: q.id, Ref: ref, Event: q.event, Recipients: q.recipients, Expires: expires,
		Destination: q.destination, Private: q.private, Repository: q.repository,
	}))
}

func (s *Server) requestApproval(
	ctx context.Context, c httpapi.Caller, in api.ToolApprovalRequest,
) (api.TurnApproval, error) {
	if !c.Grant.IsTurn() {
		return api.TurnApproval{}, errNotTurn
	}
	q := request{tool: in.Tool, arguments: in.Arguments, recipients: []string{}}
	_, _ = rand.Read(q.id[:]) // never fails
	q.summary = "An agent asks to run a tool. The agent reported the arguments, and the relay cannot verify them."
	if in.Arguments == "" {
		q.summary = "An agent asks to run a tool. Its arguments are unknown."
	}
	_, err := s.DB.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) error {
		if _, err := credential.TurnChannels(ctx, tx.Reader, c.Credential); err != nil {
			return err
		}
		t, err := findTurn(ctx, tx.Reader, c.Credential)
		if err != nil {
			return err
		}
		return ask(ctx, tx, t, q)
	})
	return api.TurnApproval{ID: q.id.String(), Status: pending}, err
}

func (s *Server) awaitApproval(
	ctx context.Context, c httpapi.Caller, in api.TurnApprovalRef,
) (out api.TurnApproval, err error) {
	if !c.Grant.IsTurn() {
		return out, errNotTurn
	}
	id, err := nostr.ParseID(in.ID)
	if err != nil {
		return out, errNoApproval
	}
	poll := time.NewTicker(time.Second) // another replica may settle it
	defer poll.Stop()
	err = s.await(ctx, c.PubKey, poll.C, func() (bool, error) {
		err := s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
			t, err := findTurn(ctx, r, c.Credential)
			if err != nil {
				return err
			}
			out, err = t.approval(ctx, r, id)
			return err
		})
		return out.Status != pending, err
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return out, errNoApproval
	}
	return out, err
}
