package clientapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/loginqueue"
)

// readsFromSearch reports whether a route keeps search busy until it responds. Only such requests count as busy
// for the login queue. Any other can wait in a queue that a few people have filled, such as that of Git.
func readsFromSearch(route *api.Route) bool {
	if route.Service == api.Search {
		return route.Caller == api.Member && route.Method() == http.MethodGet && route.Timeout == 0
	}
	return route == api.CountEvents.Route || route == api.CompleteID.Route || slices.Contains(selfCheckingReads, route)
}

// countRead makes a read count for the login queue, by extending its policy.
//
// Only signed queries wait in the login queue. Buzz's apps send them before they have logged in on a
// socket. The web app logs in first, and programs have no start.
func (a *API) countRead(r *http.Request, route *api.Route, policy *httpapi.Policy) {
	isQuery := route == api.QueryEvents.Route || route == api.CountEvents.Route
	var client loginqueue.Client
	var done func()
	policy.Enter = func(ctx context.Context, req *httpapi.Request) (_ func(), err error) {
		client = queueClient(req.Caller)
		owner, known := a.Authz.Recent(req.Community, req.PubKey)
		if known {
			client.Person = cmp.Or(owner, req.PubKey)
		}
		if isQuery && req.Token != nil && !api.IsProgram(r) && req.Attestation == nil {
			done, err = a.LoginQueue.Read(ctx, client)
		} else {
			done = a.LoginQueue.Busy(client)
		}
		return func() { done() }, err
	}
	authorize := policy.Authorize
	policy.Authorize = func(ctx context.Context, req *httpapi.Request) error {
		err := authorize(ctx, req)
		if err == nil && client.Person != req.Person() { // only now is it certain whose read this is
			client.Person = req.Person()
			previous := done
			done = a.LoginQueue.Busy(client)
			previous()
		}
		return err
	}
}

// queueClient returns the client of a request, without its Person.
func queueClient(c httpapi.Caller) loginqueue.Client {
	return loginqueue.Client{User: loginqueue.User{Community: c.Community, Key: c.PubKey}, Network: c.Network()}
}
