// Package apitest calls a service's HTTP operations in tests, without a gateway or a network.
package apitest

import (
	"net/http"
	"net/http/httptest"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

// Partial is like [httpapi.Mux.Build] for a part of a service. It leaves out the routes without a handler.
func Partial(m *httpapi.Mux) http.Handler {
	mux := http.NewServeMux()
	for _, route := range api.Routes() {
		if h := m.Handler(route); h != nil {
			mux.Handle(route.Pattern, h)
		}
	}
	return httpapi.Receive(mux)
}

// Client returns a client that calls the handler of a service's internal port on behalf of caller.
func Client(h http.Handler, caller httpapi.Caller) httpapi.Client {
	return httpapi.Client{Transport: transport{h}, Caller: caller}
}

type transport struct{ handler http.Handler }

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	t.handler.ServeHTTP(w, r.Clone(r.Context()))
	return w.Result(), nil
}

// Mutations returns the service's routes that can change its state.
func Mutations(service api.Service) []*api.Route {
	return slices.DeleteFunc(api.Routes(), func(r *api.Route) bool {
		return r.Service != service || r.ReadOnly || r.Method() == http.MethodGet || r.Method() == http.MethodHead
	})
}
