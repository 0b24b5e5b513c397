package httpapi_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

var (
	member   = httpapi.Caller{Community: 1, PubKey: nostrtest.PubKey("alice")}
	operator = httpapi.Caller{Operator: true}
	discard  = slog.New(slog.DiscardHandler)
)

// recorded is a transport that calls a handler directly. Package apitest has the same for services, but it
// imports this package, and Go would compile it again for these tests.
type recorded struct{ http.Handler }

func (h recorded) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r.Clone(r.Context()))
	return w.Result(), nil
}

func clientOf(h http.Handler, caller httpapi.Caller) httpapi.Client {
	return httpapi.Client{Transport: recorded{h}, Caller: caller}
}

// partial serves only the given routes of m.
func partial(m *httpapi.Mux, routes ...*api.Route) http.Handler {
	mux := http.NewServeMux()
	for _, route := range routes {
		mux.Handle(route.Pattern, m.Handler(route))
	}
	return httpapi.Receive(mux)
}

// echo returns a service whose routes all respond with their caller.
func echo(t *testing.T, service api.Service) http.Handler {
	t.Helper()
	m := httpapi.NewMux(httpapi.Config{Service: service, Log: discard})
	for _, route := range api.Routes() {
		if route.Service != service {
			continue
		}
		_, err := m.Build()
		require.ErrorContains(t, err, "has no handler for "+route.Pattern)
		m.HandleRaw(httpapi.Raw(func(w http.ResponseWriter, r *http.Request) {
			httpapi.WriteJSON(w, http.StatusOK, httpapi.CallerFrom(r.Context()))
		}), route)
	}
	h, err := m.Build()
	require.NoError(t, err)
	return h
}

// seenAs returns the caller that a route of echo sees.
func seenAs(t *testing.T, c api.Client, route *api.Route) (caller httpapi.Caller, err error) {
	t.Helper()
	err = c.Send(t.Context(), api.Request{Route: route, Path: route.Path()}, &caller)
	return caller, err
}

func TestMux_RejectsForeignAndRepeatedRoutes(t *testing.T) {
	m := httpapi.NewMux(httpapi.Config{Service: api.Audit, Log: discard})
	m.HandleRaw(nil, api.GetAuditProof.Route)
	require.Panics(t, func() { m.HandleRaw(nil, api.GetAuditProof.Route) })
	require.Panics(t, func() { m.HandleRaw(nil, api.GetSettings.Route) })
}

func TestBuild_KeepsOperatorsAndMembersApart(t *testing.T) {
	for _, service := range []api.Service{api.Ingest, api.Search, api.Audit, api.Workflow} {
		h := echo(t, service)
		for _, route := range api.Routes() {
			if route.Service != service {
				continue
			}
			_, err := seenAs(t, clientOf(h, member), route)
			require.Equal(t, route.Caller != api.Operator, err == nil, "a member calls %s: %v", route.Pattern, err)
			_, err = seenAs(t, clientOf(h, operator), route)
			require.Equal(t, route.Caller == api.Operator || route.AlsoOperator, err == nil,
				"an operator calls %s: %v", route.Pattern, err)
			for _, ambiguous := range []httpapi.Caller{{}, {Community: 1, Operator: true}} {
				_, err = seenAs(t, clientOf(h, ambiguous), route)
				require.Equal(t, errcode.Forbidden, fault.CodeOf(err), route.Pattern)
			}
		}
	}
}

func TestReceive_OperatorKeyCannotSpeakForOthers(t *testing.T) {
	keys := serviceauth.NewKeyring("gateway", "ingest", serviceauth.Operator)
	memory := rpc.NewMemory()
	deps := func(name string) rpc.Deps {
		credentials, err := serviceauth.New(keys.Config(name))
		require.NoError(t, err)
		return rpc.Deps{Memory: memory, Credentials: credentials, Service: "ingest"}
	}
	server := rpc.NewServer(rpc.ServerConfig{}, rpc.ServerOptions{
		Deps: deps("ingest"), MemoryName: "ingest",
		Callers: rpc.Callers{"gateway": {rpc.HTTP}, serviceauth.Operator: {rpc.HTTP}},
	})
	server.HandleHTTP(echo(t, api.Ingest))
	ready := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() { _ = server.Run(t.Context(), func() { close(ready) }) })
	t.Cleanup(running.Wait)
	<-ready
	client := func(key string, claimed httpapi.Caller) api.Client {
		transport, err := rpc.NewTransport("mem:///ingest", deps(key))
		require.NoError(t, err)
		return httpapi.Client{Transport: transport, Caller: claimed}
	}

	seen, err := seenAs(t, client("gateway", member), api.GetSettings.Route)
	require.NoError(t, err)
	require.Equal(t, member, seen)
	_, err = seenAs(t, client(serviceauth.Operator, member), api.GetSettings.Route)
	require.Equal(t, errcode.UnknownRoute, fault.CodeOf(err))
	another := httpapi.Caller{Operator: true, PubKey: member.PubKey}
	seen, err = seenAs(t, client(serviceauth.Operator, another), api.ListCommunities.Route)
	require.NoError(t, err)
	require.Equal(t, operator, seen, "the audit log must not name a key that was only claimed")
	_, err = seenAs(t, client("ingest", operator), api.ListCommunities.Route)
	require.Equal(t, errcode.Forbidden, fault.CodeOf(err))
}

// failWith returns what a Client gets from a handler that returns err.
func failWith(t *testing.T, log *slog.Logger, err error) error {
	t.Helper()
	m := httpapi.NewMux(httpapi.Config{Service: api.Ingest, Log: log})
	m.Handle(api.RevokeInvite, func(context.Context, httpapi.Caller, api.InviteRef) (api.Empty, error) {
		return api.Empty{}, err
	})
	c := clientOf(partial(m, api.RevokeInvite.Route), member)
	_, err = api.RevokeInvite.Call(t.Context(), c, api.InviteRef{ID: "hunter2"})
	return err
}

func TestMux_HidesAndLogsInternalError(t *testing.T) {
	var out strings.Builder
	err := failWith(t, slog.New(slog.NewTextHandler(&out, nil)), errors.New("relation secrets is missing"))
	require.Equal(t, errcode.Internal, fault.CodeOf(err))
	require.NotContains(t, err.Error(), "secrets")
	reference := regexp.MustCompile(`ref[ =](\w+)`).FindStringSubmatch(fault.Message(err))
	require.NotNil(t, reference, err)
	require.Contains(t, out.String(), reference[1])
	require.Contains(t, out.String(), "relation secrets is missing")
	require.NotContains(t, out.String(), "hunter2", "a path can be a secret")
}

func TestClient_ReturnsFaults(t *testing.T) {
	for _, sent := range []*fault.Error{
		fault.New(fault.Invalid, "a"), fault.New(fault.AuthRequired, "b"), fault.New(fault.Blocked, "c"),
		fault.New(fault.NotFound, "d"), fault.New(fault.Overloaded, "e"), fault.New(fault.Timeout, "f"),
		fault.New(fault.RateLimited, "g").After(time.Minute), httpapi.TooLarge("h"),
		fault.New(fault.Restricted, "i").WithCode(errcode.MembershipRequired),
		fault.New(fault.Exists, "j").WithCode(errcode.HostTaken),
	} {
		details := api.ErrorDetails{Host: "a.example"}
		err := failWith(t, discard, &httpapi.DetailedError{Cause: sent, Details: details})
		require.Equal(t, sent.Reason, fault.ReasonOf(err))
		require.Equal(t, fault.CodeOf(sent), fault.CodeOf(err))
		require.Equal(t, sent.Message, fault.Message(err))
		require.GreaterOrEqual(t, fault.From(err).RetryAfter, sent.RetryAfter)
		var detailed *httpapi.DetailedError
		require.ErrorAs(t, err, &detailed)
		require.Equal(t, details, detailed.Details)
	}
}

func TestHandle_RejectsBadInput(t *testing.T) {
	m := httpapi.NewMux(httpapi.Config{Service: api.Workflow, Log: discard})
	m.Handle(api.ListRuns, nil)
	m.Handle(api.SetSecret, nil)
	c := clientOf(partial(m, api.ListRuns.Route, api.SetSecret.Route), member)
	workflow := "/workflows/" + uuid.New().String()
	for _, tt := range []struct {
		route      *api.Route
		path, body string
		want       errcode.Code
	}{
		{api.ListRuns.Route, "/workflows/x/runs", "", errcode.Invalid},
		{api.ListRuns.Route, workflow + "/runs?limt=1", "", errcode.UnknownParameter},
		{api.ListRuns.Route, workflow + "/runs?limit=x", "", errcode.Invalid},
		{api.ListRuns.Route, workflow + "/runs?limit=0", "", errcode.Invalid},
		{api.ListRuns.Route, workflow + "/runs?limit=1&limit=2", "", errcode.Invalid},
		{api.ListRuns.Route, workflow + "/runs?%zz", "", errcode.Invalid},
		{api.ListRuns.Route, workflow + "/runs", "{}", errcode.TooLarge},
		{api.SetSecret.Route, workflow + "/secrets/%00", "{}", errcode.Invalid},
		{api.SetSecret.Route, workflow + "/secrets/A", `{"Name":"B"}`, errcode.UnknownParameter},
		{api.SetSecret.Route, workflow + "/secrets/A", strings.Repeat(" ", api.SetSecret.Route.MaxBody+1), errcode.TooLarge},
	} {
		err := c.Send(t.Context(), api.Request{Route: tt.route, Path: tt.path, Body: []byte(tt.body)}, nil)
		require.Equal(t, tt.want, fault.CodeOf(err), tt.path)
	}
}

func TestLimit_RotatesAmongCommunities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := httpapi.NewMux(httpapi.Config{Log: discard, MaxRequests: 1})
		served := make(chan tenant.ID)
		for _, community := range []tenant.ID{1, 1, 1, 2} {
			go m.Limit(httpapi.WithCaller(t.Context(), httpapi.Caller{Community: community}), func(context.Context) error {
				served <- community
				return nil
			})
			synctest.Wait()
		}
		require.Equal(t, []tenant.ID{1, 1, 2, 1}, []tenant.ID{<-served, <-served, <-served, <-served})
	})
}

func TestLimit_RefusesARequestThatGetsNoSlotInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := httpapi.NewMux(httpapi.Config{Log: discard, MaxRequests: 1})
		err := m.Limit(t.Context(), func(context.Context) error {
			return m.Limit(t.Context(), func(context.Context) error { return nil })
		})
		require.Equal(t, fault.Overloaded, fault.ReasonOf(err))
	})
}
