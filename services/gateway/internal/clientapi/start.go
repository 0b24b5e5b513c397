package clientapi

import (
	"context"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/admission"
)

// enter returns the httpapi.Policy.Enter of a request, which counts a member's requests toward admission.
//
// Only signed queries can wait for a turn, because Buzz's apps send them before they have logged in on a
// socket. The web app logs in first, and programs have no start.
func (a *API) enter(r *http.Request, route *api.Route) httpapi.EnterFunc {
	if route.Caller != api.Member {
		return nil
	}
	isQuery := route == api.QueryEvents.Route || route == api.CountEvents.Route
	return func(ctx context.Context, req *httpapi.Request) (done func(), err error) {
		if isQuery && req.Token != nil && req.Attestation == nil && !api.IsProgram(r) {
			return a.Admission.Read(ctx, admissionClient(req.Caller))
		}
		return a.Admission.Busy(admissionClient(req.Caller)), nil
	}
}

// isBriefRead reports whether a forwarded route keeps its service busy until it responds. Long polls do not.
func isBriefRead(route *api.Route) bool {
	return route.Caller == api.Member && route.Method() == http.MethodGet && route.Timeout == 0
}

func admissionClient(c httpapi.Caller) admission.Client {
	return admission.Client{User: admission.User{Community: c.Community, Key: c.PubKey}, Network: c.Payer().Network}
}
