package clientapi

import (
	"context"
	"encoding/json"
	"mime"
	"net/http"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

// requireManagementType answers any other POST to the relay's root like an unsupported method (NIP-86).
func requireManagementType(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if t, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || t != api.ManagementType {
			w.Header().Set("Allow", "GET, HEAD, POST, OPTIONS")
			httpapi.Fail(w, httpapi.Reject(errcode.MethodNotAllowed, "POST requires Content-Type "+api.ManagementType))
			return
		}
		next.ServeHTTP(w, r)
	}
}

// manage passes a NIP-86 call to search or ingest, which checks the caller's role. NIP-86 has one path
// for both reads and writes.
func (a *API) manage(
	ctx context.Context, c httpapi.Caller, body api.Verbatim[api.ManagementCall],
) (out api.ManagementResult, err error) {
	var call api.ManagementCall
	if err := json.Unmarshal(body, &call); err != nil {
		return out, fault.Wrap(fault.Invalid, "the body must be an object with a method and an array of params", err)
	}
	switch {
	case call.Method == "supportedmethods":
		methods := slices.Concat(api.ManagementChanges(), api.ManagementLists())
		slices.Sort(methods)
		out.Result, err = json.Marshal(methods)
		return out, err
	case slices.Contains(api.ManagementLists(), call.Method):
		search := httpapi.Client{Transport: a.Backends[api.Search], Caller: c}
		return api.ReadManagement.Call(ctx, search, api.ManagementMethod{Method: call.Method})
	}
	return api.ApplyManagement.Call(ctx, httpapi.Client{Transport: a.Backends[api.Ingest], Caller: c}, body)
}
