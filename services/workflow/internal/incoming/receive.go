package incoming

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
	"github.com/apiary-relay/apiary/services/workflow/internal/chain"
	"github.com/apiary-relay/apiary/services/workflow/internal/payload"
)

const (
	// firingWindow is how long a notification about the same firing alerts counts as a retry.
	firingWindow = time.Minute

	signatureHeader = "X-Hub-Signature-256"
)

// A webhook whose creator cannot read the channel is not found, because the creator knows the secret and
// must not learn what became of the channel.
var sqlHook = stmt.Query2[tenant.ID, uuid.UUID, *hook](`
SELECT w.id, w.community_id AS community, c.h AS channel, w.name, w.creator, w.secret_hash, c.archived,
    coalesce(workflow.channel_role($1, c.id, w.creator, true), '') IN ('owner', 'admin') AS active,
    workflow.person($1, w.creator) AS person, (SELECT overrides FROM workflow.quotas WHERE community_id = $1) AS quotas
FROM workflow.webhooks w
CROSS JOIN workflow.webhook_channels_by_id(w.community_id, w.channel_id) AS c
WHERE w.community_id = $1 AND w.id = $2 AND workflow.channel_role($1, c.id, w.creator, false) IS NOT NULL
    AND NOT workflow.is_revoked($1, w.made_by)`)

var (
	errUnknown = fault.New(fault.NotFound,
		"no such webhook: the URL, secret or signature is wrong, or it was revoked or suspended, or its creator lost access")
	errSignature = fault.New(fault.Restricted,
		signatureHeader+" is wrong; enter the webhook's secret in GitHub's Secret field")
	errArchived = fault.New(fault.Restricted, "the webhook is paused, because its channel is archived")
	errCreator  = fault.New(fault.Restricted,
		"the webhook is paused, because its creator can no longer post as an admin of its channel")
)

// Request is a call to a webhook's URL.
type Request struct {
	Community tenant.ID
	// ID and Secret are from the path. Secret is empty if the sender proves it in a header.
	ID, Secret string
	Header     http.Header
	Body       []byte
	// Mattermost is set for api.PostMattermostWebhook.
	Mattermost bool
}

// hook is a row of sqlHook.
type hook struct {
	ID         uuid.UUID
	Community  tenant.ID
	Channel    string
	Name       string
	Creator    []byte
	SecretHash []byte
	Archived   bool
	Active     bool
	Person     []byte
	Quotas     map[string]int64
}

func (h *hook) account() budget.Account {
	return budget.Account{QuotaOwner: budget.QuotaOwner(h.Community, h.Person), Quotas: h.Quotas}
}

// Receive posts a request's message, unless the request is a retry of one that was posted. It returns
// after the message is stored. A *fault.Error tells the sender what is wrong. After any other error,
// the message may have been posted, and a retry is safe.
func (s *Service) Receive(ctx context.Context, req Request) error {
	var posted bool
	d, err := s.accept(ctx, req)
	if err == nil {
		posted, err = s.deliver(ctx, &d)
	}
	s.recordProblem(ctx, &d, err)
	outcome := "posted"
	if err != nil {
		outcome = fault.Label(fault.ReasonOf(err))
	} else if !posted {
		outcome = "duplicate"
	}
	s.requests.Add(ctx, 1, metric.WithAttributes(
		attribute.String("format", cmp.Or(string(d.message.Format), "unknown")), attribute.String("outcome", outcome)))
	return err
}

// accept authenticates, limits and parses a request.
func (s *Service) accept(ctx context.Context, req Request) (d delivery, err error) {
	if d.hook, err = s.authenticate(ctx, req); err != nil {
		return d, err
	}
	trace.SpanFromContext(ctx).SetAttributes(attribute.String("webhook_id", d.hook.ID.String()))
	if err := s.charge(d.hook, len(req.Body), time.Now()); err != nil {
		return d, err
	}
	switch {
	case d.hook.Archived:
		return d, errArchived
	case !d.hook.Active:
		return d, errCreator
	}
	err = s.parse(ctx, &d, payload.Request{
		Body: req.Body, ContentType: req.Header.Get("Content-Type"), GitHubEvent: req.Header.Get("X-GitHub-Event"),
		Mattermost: req.Mattermost,
	})
	if err != nil {
		return d, err
	}
	d.identify(cmp.Or(req.Header.Get(api.IdempotencyKeyHeader), req.Header.Get("X-GitHub-Delivery")), req.Body)
	if err := s.trace(ctx, &d, req.Header.Get(workflow.ChainHeader)); err != nil {
		return d, err
	}
	if err := s.budget.Charge(d.hook.account(), time.Now()); err != nil {
		return d, err
	}
	s.budget.Spend(d.hook.account(), 0, len(d.message.Text), time.Now())
	err = s.resolveMentions(ctx, &d)
	return d, err
}

// authenticate accepts the secret in the path, as a Bearer token or as the key of a signature. A signature
// that is given must be right. It also returns the webhook with an error, if the request names one.
func (s *Service) authenticate(ctx context.Context, req Request) (*hook, error) {
	id, err := uuid.Parse(req.ID)
	if err != nil {
		return nil, errUnknown
	}
	h, err := sqlHook(req.Community, id).One(ctx, s.db)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, errUnknown
	} else if err != nil {
		return nil, fmt.Errorf("read webhook: %w", err)
	}
	secret := req.Secret
	if scheme, token, _ := strings.Cut(req.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		secret = cmp.Or(secret, strings.TrimSpace(token))
	}
	hash := sha256.Sum256([]byte(secret))
	signature := req.Header.Get(signatureHeader)
	if signature == "sha256=" { // Gitea sends this if it has no secret
		signature = ""
	}
	switch {
	case signature != "" && validSignature(h.SecretHash, req.Body, signature):
		return h, nil
	case !hmac.Equal(hash[:], h.SecretHash):
		return h, errUnknown
	case signature != "":
		return h, errSignature
	}
	return h, nil
}

// validSignature checks GitHub's HMAC-SHA256 of a body. It needs only the hash of the secret, because
// HMAC replaces a key of more than 64 bytes with its hash (RFC 2104, section 2).
func validSignature(secretHash, body []byte, signature string) bool {
	mac := hmac.New(sha256.New, secretHash)
	mac.Write(body)
	return hmac.Equal([]byte(signature), []byte("sha256="+hex.EncodeToString(mac.Sum(nil))))
}

// identify decides which requests count as retries of this one. id is the sender's, and may be empty.
func (d *delivery) identify(id string, body []byte) {
	m := d.message
	switch {
	case id != "":
		d.key = hashOf("id", id)
		d.window = api.IdempotencyWindow
	case m.Occurrence == "": // only a request that failed can have a retry
		d.key = hashOf("body", string(body))
	default:
		d.key = hashOf("content", m.Thread, m.Occurrence, m.Text)
		d.window = firingWindow
		if m.Resolved { // an occurrence is resolved only once
			d.window = api.IdempotencyWindow
		}
	}
}

func hashOf(parts ...string) []byte {
	hash := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return hash[:]
}

// trace sets d's origin. If a workflow sent the request, header keeps the message in that workflow's chain of runs,
// so workflows, webhooks and agents cannot trigger each other forever.
func (s *Service) trace(ctx context.Context, d *delivery, header string) error {
	if header != "" {
		caller, err := workflow.ParseChain(header)
		if err != nil {
			return fault.New(fault.Invalid, err.Error())
		}
		d.agentReply = caller.AgentReply
		if d.origin, err = chain.Origin(ctx, s.db, d.hook.Community, caller); err != nil {
			return err
		}
	}
	creator := nostr.PubKey(d.hook.Creator)
	d.origin = d.origin.Then(origin.Step{Means: origin.Webhook, Credential: d.hook.ID.String(), Person: creator})
	return nil
}
