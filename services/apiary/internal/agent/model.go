package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// inference matches the paths to which a program may post. The rest of an API, such as stored files, is shared
// by everything that uses the key.
var inference = regexp.MustCompile(`^/(v1/messages(/count_tokens)?|responses(/compact)?|chat/completions|` +
	`v1(beta)?/models/[\w.:@/+-]+:(generateContent|streamGenerateContent|countTokens))$`)

const (
	maxModelErrorBytes = 64 << 10
	// maxModelCalls limits a turn's concurrent calls, and so the calls by which it can exceed a budget.
	maxModelCalls = 4
	// modelRetryTimeout and dialTimeout add up to less than the minute within which a thread learns of an outage.
	modelRetryTimeout = 15 * time.Second
)

// modelQueries are all that the programs send. Others, and hidingHeaders, can remove the count from a response.
var (
	modelQueries = []string{"", "beta=true", "alt=sse"}
	// modelHeaders are the only ones that reach a provider. Others could hide the count of tokens, or tell a
	// gateway to send the owner's key elsewhere.
	modelHeaders = []string{
		"Accept", "User-Agent", "Anthropic-Version", "Anthropic-Beta", "Openai-Beta", "X-App", "X-Goog-Api-Client",
	}
)

// rejectsKey reports whether a response says that the key is invalid. Google says so with status 400. It
// removes the key from other errors, which could quote the request.
func (m model) rejectsKey(response *http.Response) bool {
	if response.StatusCode < http.StatusBadRequest {
		return false
	}
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxModelErrorBytes)) // a part will do
	response.Body.Close()
	response.Body = io.NopCloser(strings.NewReader(m.secrets.apply(string(body))))
	response.Header.Del("Content-Length")
	return response.StatusCode == http.StatusUnauthorized || bytes.Contains(body, []byte(`"API_KEY_INVALID"`))
}

// serveModel forwards inference requests with the owner's key, and counts their tokens.
func (p *proxy) serveModel(m model) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		isInference := inference.MatchString(r.URL.Path) && slices.Contains(modelQueries, r.URL.RawQuery)
		if !hasHeader(r, m.header, m.scheme+p.secret) || !isInference {
			p.refuse(w, r, http.StatusForbidden, "the harness forwards only a turn's inference requests")
			return
		}
		if p.modelCalls.Acquire(r.Context(), 1) != nil {
			panic(http.ErrAbortHandler)
		}
		defer p.modelCalls.Release(1)
		body, err := p.readInference(w, r)
		if err == nil {
			err = p.checkBudget(r.Context())
		}
		if err != nil {
			// A program would retry after most other statuses, or take them for a problem with its login.
			http.Error(w, "the harness refused the request: "+err.Error(), http.StatusBadRequest)
			return
		}
		p.callModel(w, r, m, body)
	}
}

// readInference takes one request at a time, so that a turn keeps at most one of the harness's CPUs busy with them.
func (p *proxy) readInference(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	p.reading.Lock()
	defer p.reading.Unlock()
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxInferenceBytes))
	if err != nil {
		return nil, err
	}
	if err = p.host.checkInference(r.Context(), r.URL.Path, body); err == nil {
		body, err = requireUsage(r.URL.Path, body)
	}
	if err == nil || r.Context().Err() != nil && errors.Is(err, context.Cause(r.Context())) {
		return body, err
	}
	title := fmt.Sprintf("Blocked a request to the model: %.100s.", err)
	if unlisted, ok := errors.AsType[*unlistedError](err); ok {
		title = fmt.Sprintf("Blocked %v in a request to the model. The agent's owner can allow it with %s.",
			err, unlisted.flag())
		err = fmt.Errorf("%w needs %s", err, unlisted.flag())
	}
	if p.work.report(aboutModel, p.host.secrets.apply(title)) {
		p.host.Log.InfoContext(r.Context(), "model request refused", slog.Any("error", err))
	}
	return nil, err
}

func (p *proxy) callModel(w http.ResponseWriter, r *http.Request, m model, body []byte) {
	isFree := strings.HasSuffix(r.URL.Path, "/count_tokens") || strings.HasSuffix(r.URL.Path, ":countTokens")
	call := &modelCall{work: p.work, requestBytes: int64(len(body))}
	var isSent atomic.Bool
	defer func() {
		if isSent.Load() && !isFree {
			call.settle()
		}
	}()
	upstream := p.forward(m.url, retryingTransport{proxy: p, model: m, body: body, isSent: &isSent}, m.headers)
	upstream.ModifyResponse = func(response *http.Response) error {
		status := response.StatusCode
		if !isFree && (status >= http.StatusInternalServerError || status == http.StatusNotFound) {
			p.work.block(fmt.Sprintf("The model's server responded with status %d. If that lasts, the agent's owner must "+
				"check it, %s and --model.", status, m.urlVariable))
		}
		if !m.rejectsKey(response) {
			return call.meter(response)
		}
		call.isSettled = true
		// Some programs would retry for minutes.
		err := fmt.Errorf("the model's provider rejected the key; my owner must check %s", m.keySource)
		p.fail(err)
		return err
	}
	// The call lasts as long as the turn, even if the program hangs up, because the count comes last.
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)() //nolint:contextcheck // the turn outlasts the request
	r = r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { isSent.Store(true) }}))
	maps.DeleteFunc(r.Header, func(name string, _ []string) bool { return !slices.Contains(modelHeaders, name) })
	setBody(r, body)
	upstream.ServeHTTP(w, r)
}

// retryingTransport repeats a request that could not be sent, because the model's server may be restarting. It then
// ends the turn, because a program would retry for minutes without a word.
type retryingTransport struct {
	proxy  *proxy
	model  model
	body   []byte
	isSent *atomic.Bool
}

func (t retryingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	deadline := time.Now().Add(modelRetryTimeout)
	for {
		attempt := r.Clone(ctx)
		setBody(attempt, t.body)
		response, err := t.proxy.host.toInternet.RoundTrip(attempt)
		if err == nil || ctx.Err() != nil {
			return response, err
		}
		cause := err // the outer errors have addresses, which are for the owner's log
		for errors.Unwrap(cause) != nil {
			cause = errors.Unwrap(cause)
		}
		if t.isSent.Load() { // it may have cost tokens, so the program must send it again
			t.proxy.work.block(fmt.Sprintf("The model's server did not respond (%.100s).", cause))
			return nil, err
		}
		if time.Now().After(deadline) || !lifecycle.Sleep(ctx, time.Second) {
			t.proxy.fail(fmt.Errorf("the model's server cannot be reached (%.100s); my owner must check it and %s",
				cause.Error(), t.model.urlVariable))
			return nil, err
		}
	}
}
