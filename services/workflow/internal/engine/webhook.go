package engine

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/safehttp"
	"github.com/apiary-relay/apiary/pkg/text/charset"
)

const (
	webhookTimeout   = 10 * time.Second
	maxResponseBytes = 1 << 20
	// maxOutputBytes is how much of a response body is stored in the trace.
	maxOutputBytes = 64 << 10
)

// callWebhook fails unless the step accepts the response's status; see workflow.Step.AcceptsStatus.
//
// If the step uses secrets, only the status of its response is kept. A server can reflect a secret
// in any encoding, so redaction would not be reliable.
func (e *Engine) callWebhook(ctx context.Context, r *run, args workflow.Args) (fields, error) {
	// Audit before sending. The transition is discarded if the run is canceled during the request.
	record := r.auditRecord(audit.RunWebhookCalled)
	record.Actor = r.owner
	record.Details["step_id"] = r.step().ID
	err := postgres.InTx(ctx, e.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		return commitlog.AppendAudit(ctx, tx, record)
	})
	if err != nil {
		return nil, fmt.Errorf("audit webhook call: %w", err)
	}
	status, body, err := e.send(ctx, r, args.Request)
	confidential := len(r.step().Secrets()) > 0
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err != nil:
		return nil, webhookFailure(err)
	case confidential:
		body = nil
	}
	output := fields{
		"status": status, "body": charset.Cut(string(body), maxOutputBytes), "truncated": len(body) > maxOutputBytes,
	}
	if !r.step().AcceptsStatus(status) {
		return output, &failure{
			Code: "webhook_failed", Message: fmt.Sprintf("the server responded with status %d", status),
			retryable: workflow.IsTransient(status),
		}
	}
	return output, nil
}

func (e *Engine) send(ctx context.Context, r *run, request *workflow.Request) (status int, body []byte, err error) {
	if timeout := r.step().Timeout; timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, r.stepStartedAt.Add(timeout), errStepTimeout)
		defer cancel()
	}
	req, err := http.NewRequestWithContext(ctx, request.Method, request.URL, strings.NewReader(request.Body))
	if err != nil {
		return 0, nil, err
	}
	id := r.stepKey().String()
	timestamp := strconv.FormatInt(time.Now().Unix(), 10)
	req.Header.Set("User-Agent", "apiary-workflow")
	req.Header.Set("Idempotency-Key", id)
	req.Header.Set("Webhook-Id", id)
	req.Header.Set("Webhook-Timestamp", timestamp)
	req.Header.Set("Webhook-Signature", sign(r.signingKey, id, timestamp, request.Body))
	chain := workflow.Chain{
		Caller: r.workflowID, ID: r.chain, Depth: r.trigger.Depth + 1, AgentReply: r.trigger.AgentReply,
	}
	req.Header.Set(workflow.ChainHeader, chain.String())
	maps.Copy(req.Header, request.Header)
	resp, err := e.webhooks.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	return resp.StatusCode, []byte(charset.Text(body, resp.Header.Get("Content-Type"))), err
}

// sign computes a signature as defined by the Standard Webhooks specification.
func sign(key []byte, id, timestamp, body string) string {
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// webhookFailure converts err to a message for the channel's readers. It names only the class of the cause, whose
// own text can have the URL with private inputs, addresses of the internal network, or a reflected secret.
func webhookFailure(err error) *failure {
	if errors.Is(err, errStepTimeout) {
		return errStepTimeout
	}
	if errors.Is(err, safehttp.ErrBlocked) {
		return &failure{
			Code:    "webhook_blocked",
			Message: safehttp.ErrBlocked.Error() + "; an operator can permit it with --workflow.webhook-allow",
		}
	}
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return &failure{Code: "webhook_failed", Message: fmt.Sprintf("the response exceeds %d bytes", tooLarge.Limit)}
	}
	cause := safehttp.Describe(err)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		cause = "it closed the connection"
	}
	return &failure{Code: "webhook_failed", Message: "the request to the server failed: " + cause, retryable: true}
}
