package engine

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// storedSecret is a row of workflow.secrets. Only ingest can decrypt its value (ADR 330).
type storedSecret struct {
	api.WorkflowSecret
	Value []byte
}

const selectSecrets = `
SELECT name, origin, floor(extract(epoch FROM updated_at))::bigint AS updated_at, value
FROM workflow.secrets WHERE definition = $1 AND` + isTrusted

var sqlListSecrets = stmt.Query1[uuid.UUID, storedSecret](selectSecrets+` ORDER BY name`,
	stmt.Uses("secrets_pkey"), stmt.CrossesCommunities("definitions"))

var sqlReadSecrets = stmt.Query2[uuid.UUID, []string, storedSecret](selectSecrets+` AND name = ANY ($2)`,
	stmt.Uses("secrets_pkey"), stmt.CrossesCommunities("definitions"))

// isTrusted is false for a secret that a revoked session has set. A secret can decide who receives a request, and
// nobody can read it in order to recognize it, so it must be set again.
const isTrusted = `
    NOT workflow.is_revoked((SELECT community_id FROM workflow.definitions WHERE key = $1), made_by)`

// sqlLockDefinition keeps the count in sqlPutSecret exact. A secret can decide who receives a request, so a bot's
// workflow that passes messages on now also does that for user $2.
var sqlLockDefinition = stmt.Exec2[uuid.UUID, nostr.PubKey](`
UPDATE workflow.definitions SET coauthors = CASE WHEN forwards_for <> $2
    THEN array_append(array_remove(coauthors, $2), $2) ELSE coauthors END
WHERE key = $1`,
	stmt.CrossesCommunities("definitions"))

type putSecretArgs struct {
	Key        uuid.UUID
	Name       string
	Origin     string
	Value      []byte
	MaxSecrets int
	MadeBy     string
}

var sqlPutSecret = stmt.Exec[putSecretArgs](`
INSERT INTO workflow.secrets (definition, name, origin, value, made_by)
SELECT @key, @name, @origin, @value, nullif(@made_by, '')
WHERE (SELECT count(*) FROM workflow.secrets WHERE definition = @key AND name <> @name) < @max_secrets
ON CONFLICT (definition, name) DO UPDATE SET origin = excluded.origin, value = excluded.value, updated_at = now(),
    made_by = excluded.made_by`,
	stmt.Uses("secrets_pkey"))

var sqlDeleteSecret = stmt.Exec2[uuid.UUID, string](`
DELETE FROM workflow.secrets WHERE definition = $1 AND name = $2`)

var errSecretsOwner = fault.New(fault.Restricted, "only the workflow's owner may change its secrets").
	WithCode(errcode.WorkflowOwnerRequired)

// SetSecret creates or replaces a secret. It requires the workflow's owner, who must be able to
// call webhooks in the channel.
func (h *History) SetSecret(ctx context.Context, name string, secret api.SecretValue) error {
	switch {
	case !h.isOwner:
		return errSecretsOwner
	case !h.isAdmin:
		return fault.New(fault.Restricted, "secrets require the owner or admin role in the channel").
			WithCode(errcode.ChannelAdminRequired)
	case secret.Value == "" || len(secret.Value) > workflow.MaxSecretSize:
		return fault.New(fault.Invalid, fmt.Sprintf("a secret must have 1 to %d bytes", workflow.MaxSecretSize)).
			WithCode(errcode.SecretInvalid)
	}
	if err := workflow.CheckSecretName(name); err != nil {
		return fault.New(fault.Invalid, err.Error()).WithCode(errcode.SecretInvalid)
	}
	site, err := workflow.Origin(secret.Origin)
	if err != nil {
		return fault.New(fault.Invalid, err.Error()).WithCode(errcode.OriginInvalid)
	}
	// A path would suggest a narrower limit than the one that applies.
	if _, rest, _ := strings.Cut(secret.Origin, "://"); strings.ContainsAny(strings.TrimSuffix(rest, "/"), "/?#@") {
		return fault.New(fault.Invalid, "the origin must have only a scheme, a host and a port").
			WithCode(errcode.OriginInvalid)
	}
	sealed, err := h.engine.relay.SealWorkflowSecret(ctx, &ingestv1.SealWorkflowSecretRequest{
		Workflow: h.key.String(), Secret: &ingestv1.WorkflowSecret{Name: name, Origin: site, Value: []byte(secret.Value)},
	})
	if err != nil {
		return fmt.Errorf("encrypt secret: %w", err)
	}
	return h.change(ctx, audit.WorkflowSecretSet, func(tx pgx.Tx) error {
		if _, err := sqlLockDefinition(h.key, h.user).Exec(ctx, tx); err != nil {
			return err
		}
		args := putSecretArgs{
			Key: h.key, Name: name, Origin: site, Value: sealed.GetValue(), MaxSecrets: workflow.MaxSecrets,
			MadeBy: origin.From(ctx).Session(),
		}
		tag, err := sqlPutSecret(args).Exec(ctx, tx)
		if err == nil && tag.RowsAffected() == 0 {
			return fault.New(fault.Restricted, fmt.Sprintf("a workflow can have at most %d secrets", workflow.MaxSecrets)).
				WithCode(errcode.LimitReached)
		}
		return err
	})
}

// DeleteSecret deletes a secret, or returns a fault.NotFound error. It requires the workflow's owner.
func (h *History) DeleteSecret(ctx context.Context, name string) error {
	if !h.isOwner {
		return errSecretsOwner
	}
	if err := workflow.CheckSecretName(name); err != nil {
		return fault.New(fault.Invalid, err.Error())
	}
	return h.change(ctx, audit.WorkflowSecretDeleted, func(tx pgx.Tx) error {
		tag, err := sqlDeleteSecret(h.key, name).Exec(ctx, tx)
		if err == nil && tag.RowsAffected() == 0 {
			return fault.New(fault.NotFound, "secret not found")
		}
		return err
	})
}

// change runs fn in a transaction that also audits the user's action on the workflow.
func (h *History) change(ctx context.Context, action audit.Action, fn func(pgx.Tx) error) error {
	return postgres.InTx(ctx, h.engine.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		if err := fn(tx); err != nil {
			return err
		}
		return commitlog.AppendAudit(ctx, tx, h.auditRecord(action))
	})
}

// openSecrets decrypts secrets of the workflow with the given key. It omits those that cannot be decrypted, so that
// they count as missing. The signing key has the empty name.
func (e *Engine) openSecrets(
	ctx context.Context, key uuid.UUID, stored []storedSecret,
) (map[string]*ingestv1.WorkflowSecret, error) {
	byName := map[string]*ingestv1.WorkflowSecret{}
	if len(stored) == 0 {
		return byName, nil
	}
	req := &ingestv1.OpenWorkflowSecretsRequest{Workflow: key.String()}
	for _, s := range stored {
		req.Secrets = append(req.Secrets, &ingestv1.WorkflowSecret{Name: s.Name, Origin: s.Origin, Value: s.Value})
	}
	resp, err := e.relay.OpenWorkflowSecrets(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("decrypt secrets: %w", cmp.Or(ctx.Err(), err))
	}
	for _, s := range resp.GetSecrets() {
		byName[s.GetName()] = s
	}
	return byName, nil
}

// loadSecrets returns the secrets of a call_webhook step, and decrypts r.signingKey. It returns a *failure if one of
// them is missing.
func (e *Engine) loadSecrets(ctx context.Context, r *run) (map[string]*ingestv1.WorkflowSecret, error) {
	if r.step().Action != workflow.CallWebhook {
		return map[string]*ingestv1.WorkflowSecret{}, nil
	}
	names := r.step().Secrets()
	stored, err := sqlReadSecrets(r.key, names).All(ctx, e.db)
	if err != nil {
		return nil, fmt.Errorf("read secrets: %w", err)
	}
	secrets, err := e.openSecrets(ctx, r.key, append(stored, storedSecret{Value: r.signingKey}))
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if secrets[name] == nil {
			return nil, &failure{Code: "secret_missing", Message: "the secret " + name + " is not set"}
		}
	}
	if secrets[""] == nil {
		return nil, &failure{
			Code: "secret_missing", Message: "the signing secret is lost; apply the workflow again with --rotate-secrets",
		}
	}
	r.signingKey = secrets[""].GetValue()
	return secrets, nil
}

// render returns the arguments of the current step, or a *failure. Secrets exist only in the result,
// and only if the request goes to their origin. Whoever can edit the definition therefore cannot
// send them to another server.
func (e *Engine) render(ctx context.Context, r *run) (workflow.Args, error) {
	scope := workflow.NewScope(&r.trigger, r.Trace[:r.Step])
	scope.SetNames(r.Names)
	names := r.step().Secrets()
	secrets, err := e.loadSecrets(ctx, r)
	if err != nil {
		return workflow.Args{}, err
	}
	for _, name := range names {
		scope.SetSecret(name, string(secrets[name].GetValue()))
	}
	args, err := r.step().Render(scope)
	if err != nil {
		return workflow.Args{}, &failure{Code: "invalid_argument", Message: err.Error()}
	}
	for _, name := range names {
		if target, _ := workflow.Origin(args.Request.URL); target != secrets[name].GetOrigin() {
			return workflow.Args{}, &failure{Code: "secret_origin", Message: "the secret " + name + " is for another origin"}
		}
	}
	return args, nil
}
