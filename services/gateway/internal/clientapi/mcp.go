package clientapi

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/mcpserver"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
)

// toolTimeout allows two waits for an approval, and is below the minute after which MCP clients give up.
const toolTimeout = 50 * time.Second

var errNeedsCredential = fault.New(fault.AuthRequired, "this endpoint takes a bearer token instead of a signature")

// delegate checks an MCP request, whose handler calls the API with the request's credential, through
// [mcpserver.WithCredential]. Those calls need request slots, so the handler must not hold one. They are
// anonymous if the request has only a signature.
func (a *API) delegate(w http.ResponseWriter, r *http.Request, serve func(context.Context, []byte) error) error {
	var caller httpapi.Caller
	var body []byte
	err := a.check(w, r, api.CallMCP, func(ctx context.Context, verified []byte) error {
		caller = httpapi.CallerFrom(ctx)
		body = verified
		return nil
	})
	if err != nil {
		return err
	}
	next := loopback{router: a.Router, origin: r, idempotencyKey: rand.Text()}
	call := &toolCall{api: a, quotaOwner: caller.QuotaOwner(), size: int64(len(body)), next: next}
	if err := call.start(); err != nil {
		return err
	}
	defer call.end()
	// This fails only if the connection is closed.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(toolTimeout + a.cfg.Timeout))
	cfg := sdk.Config{URL: caller.BaseURL(), Issuer: caller.PubKey, Transport: call}
	rights := mcpserver.Rights{Grant: caller.Grant}
	if credential, ok := r.Context().Value(credentialKey{}).(*authz.Credential); ok {
		cfg.Token = credential.Secret()
		rights.ChatOnly = credential.ChatOnly
	}
	relay := sdk.New(cfg)
	defer relay.Close()
	ctx, cancel := context.WithTimeout(r.Context(), toolTimeout)
	defer cancel()
	return serve(mcpserver.WithCredential(ctx, relay, rights), body)
}

// mcpHandler returns the handler of api.CallMCP. It keeps no sessions, so any replica can answer.
func (a *API) mcpHandler() httpapi.RawHandler {
	server := mcpserver.New(mcpserver.Options{Timeout: toolTimeout, Log: a.Log, Observe: a.Metrics.ToolCalled})
	handler := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{
		Stateless: true, JSONResponse: true, PropagateRequestCancellation: true,
		// The router has checked the host, and a proxy on the same machine would fail this check.
		DisableLocalhostProtection: true,
	})
	return func(w http.ResponseWriter, r *http.Request) error {
		err := a.delegate(w, r, func(ctx context.Context, body []byte) error {
			switch {
			case httpapi.CallerFrom(ctx).Grant == nil:
				return errNeedsCredential
			case !utf8.Valid(body):
				return fault.New(fault.Invalid, "the body must be UTF-8 text")
			case bytes.HasPrefix(bytes.TrimSpace(body), []byte{'['}): // its calls would share one slot
				return fault.New(fault.Invalid, "JSON-RPC batches are not supported")
			}
			r := r.Clone(ctx)
			// The library requires these headers, and simple clients omit them. Every response is JSON, and
			// the bearer token already rules out cross-site requests.
			r.Header.Set("Accept", "application/json, text/event-stream")
			r.Header.Set("Content-Type", "application/json")
			r.Body = io.NopCloser(bytes.NewReader(body))
			handler.ServeHTTP(w, r)
			return nil
		})
		a.Metrics.HTTPRequest(r.Context(), err)
		return err
	}
}
