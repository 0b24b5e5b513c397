package engine

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// hookServer stands in for the /hooks route of the workflow that target refers to.
func (f *fixture) hookServer(target *Hook) (callStep string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hook := *target
		hook.Chain = r.Header.Get(workflow.ChainHeader)
		if _, err := f.StartHook(r.Context(), hook); err != nil {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	f.Cleanup(server.Close)
	return "{id: a, action: call_webhook, url: '" + server.URL + "'}"
}

// finishAll advances runs until none is left or 10 have ended, and returns their number.
func (f *fixture) finishAll() (n int) {
	for ; n < 10; n++ {
		running := column[uuid.UUID](f, `SELECT id FROM workflow.runs WHERE status = 'running'`)
		if len(running) == 0 {
			break
		}
		f.finish(running[0])
	}
	return n
}

func TestStartHook_RefusesWorkflowThatCallsItself(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var self Hook
	self = f.create(onWebhook, f.hookServer(&self))
	f.trigger(self)
	require.Equal(t, 1, f.finishAll())
}

func TestStartHook_LimitsChainAcrossCommunities(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var ping, pong Hook
	ping = f.create(onWebhook, f.hookServer(&pong))
	pong = f.create(onWebhook, f.hookServer(&ping))
	f.trigger(ping)
	require.Equal(t, origin.MaxDepth, f.finishAll())
}

func TestStartHook_RejectsAMalformedChain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create(onWebhook, "{id: a, action: delay, duration: 1}")
	hook.Chain = "?"
	_, err := f.StartHook(t.Context(), hook)
	require.Equal(t, fault.Invalid, fault.ReasonOf(err))
}
