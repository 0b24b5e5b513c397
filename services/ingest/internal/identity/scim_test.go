package identity_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/scim"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestSCIM_EnforcesItsRules(t *testing.T) {
	f := storetest.New(t).WithKey()
	s := &scim.Server{
		DB: f.Events, Accounts: account.New(f.Events, nil), Groups: f.Groups,
		Observe: func(context.Context, fault.Reason) {},
	}
	s.Handle(httpapi.NewMux(httpapi.Config{
		Service: api.Ingest, Log: slog.New(slog.DiscardHandler), Classify: func(err error) error { return err },
	}))
	type response = *httptest.ResponseRecorder
	send := func(method, path, body string) response {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequestWithContext(httpapi.WithCaller(t.Context(), f.Caller("owner")), method,
			api.SCIMPath+path, strings.NewReader(body)))
		return w
	}
	patch := func(operations ...string) response {
		return send(http.MethodPatch, "/Groups/"+staffID,
			`{"schemas":["urn:ietf:params:scim:api:messages:2.0:PatchOp"],"Operations":[`+strings.Join(operations, ",")+`]}`)
	}
	rename := func(n int) response {
		return patch(`{"op":"replace","path":"displayName","value":"` + strings.Repeat("a", n) + `"}`)
	}
	f.Exec(`INSERT INTO ingest.groups (community_id, handle, name, source, scim_id)
VALUES ($1, 'staff', 'Staff', 'scim', $2)`, staffID)
	f.Exec(`INSERT INTO ingest.people (community_id, user_name, scim_id) VALUES ($1, 'hire', $2)`, hireID)
	const add = `{"op":"add","path":"members","value":[{"value":"` + hireID + `"}]}`

	for want, tc := range map[string]struct {
		limit int
		send  func(n int) response
	}{
		"at most 256 bytes":   {api.MaxGroupNameBytes, rename},
		"too many operations": {1000, func(n int) response { return patch(slices.Repeat([]string{add}, n)...) }},
		"too many attributes": {100, func(n int) response {
			return send(http.MethodGet, "/Users?attributes="+strings.Repeat("id,", n), "")
		}},
		"only filters such as": {512 - len(`userName eq ""`), func(n int) response {
			return send(http.MethodGet, "/Users?filter="+url.QueryEscape(`userName eq "`+strings.Repeat("a", n)+`"`), "")
		}},
		"too many members": {api.MaxGroupMembers, func(n int) response {
			members := strings.Repeat(`,{"value":"`+hireID+`"}`, n)[1:]
			return send(http.MethodPut, "/Groups/"+staffID,
				`{"schemas":["urn:ietf:params:scim:schemas:core:2.0:Group"],"displayName":"Staff","members":[`+members+`]}`)
		}},
	} {
		require.Less(t, tc.send(tc.limit).Code, http.StatusMultipleChoices, want)
		require.Contains(t, tc.send(tc.limit+1).Body.String(), want)
	}

	// These operations remove members whom they do not name.
	for _, operation := range []string{
		`{"op":"remove","path":"members"}`,
		`{"op":"replace","path":"members","value":[]}`,
	} {
		patch(add)
		require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.scim_members`))
		body := patch(operation).Body
		require.Zero(t, f.Count(`SELECT count(*) FROM ingest.scim_members`), "%s: %s", operation, body)
	}

	// The owner loses the role while a change waits for the lock.
	release := f.HoldLock(f.Community)
	done := make(chan response, 1)
	go func() { done <- patch(add) }()
	f.AwaitWaiters(1)
	f.Exec(`UPDATE ingest.community_members SET role = 'admin' WHERE community_id = $1`)
	release()
	require.Contains(t, (<-done).Body.String(), "only an owner")
}
