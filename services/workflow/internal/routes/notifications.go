package routes

import (
	"context"
	"fmt"
	"html"
	"io"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/services/workflow/internal/notify"
)

// accountChange applies a request to the caller's notification state.
type accountChange func(context.Context, *notify.Service, *http.Request) error

// accountHandler applies a change, unless it is nil, and responds with the caller's state.
func (a *server) accountHandler(apply accountChange) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		a.respond(w, r, http.StatusOK, func(ctx context.Context) (any, error) {
			if apply != nil {
				if err := apply(ctx, a.notify, r); err != nil {
					return nil, err
				}
			}
			return a.notify.Account(ctx, httpapi.CallerFrom(ctx))
		})
	}
}

// fromBody returns a change that passes the request's JSON to method.
func fromBody[T any](method func(*notify.Service, context.Context, httpapi.Caller, T) error) accountChange {
	return func(ctx context.Context, s *notify.Service, r *http.Request) error {
		body, err := io.ReadAll(io.LimitReader(r.Body, api.MaxPreferencesSize)) // the gateway has buffered it
		if err != nil {
			return fault.Wrap(fault.Invalid, "cannot read the body", err)
		}
		var request T
		if err := httpapi.DecodeJSON(body, &request); err != nil {
			return err
		}
		return method(s, ctx, httpapi.CallerFrom(ctx), request)
	}
}

func removeDevice(ctx context.Context, s *notify.Service, r *http.Request) error {
	return s.RemoveDevice(ctx, httpapi.CallerFrom(ctx), r.PathValue("id"))
}

func removeAddress(ctx context.Context, s *notify.Service, _ *http.Request) error {
	return s.RemoveAddress(ctx, httpapi.CallerFrom(ctx))
}

func (a *server) reportActivity(w http.ResponseWriter, r *http.Request) {
	a.respond(w, r, http.StatusOK, func(ctx context.Context) (any, error) {
		return struct{}{}, fromBody((*notify.Service).ReportActivity)(ctx, a.notify, r)
	})
}

const unsubscribePage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Unsubscribe</title>
<h1>Unsubscribe</h1>
%s
</html>
`

// confirmUnsubscribe changes nothing, because mail scanners follow links.
func confirmUnsubscribe(w http.ResponseWriter, _ *http.Request) {
	writePage(w, http.StatusOK,
		`<form method="post"><p>Stop email about unread messages?</p><button>Unsubscribe</button></form>`)
}

// unsubscribe serves both that form and a mail client's one-click request (RFC 8058).
func (a *server) unsubscribe(w http.ResponseWriter, r *http.Request) {
	_, err := a.call(r, func(ctx context.Context) (any, error) {
		return nil, a.notify.Unsubscribe(ctx, httpapi.CallerFrom(ctx), r.PathValue("token"))
	})
	if err != nil {
		writePage(w, httpapi.PrepareError(w.Header(), err), "<p>Error: "+html.EscapeString(fault.Message(err))+".</p>")
		return
	}
	writePage(w, http.StatusOK, "<p>You are unsubscribed. You can subscribe again in the app, under Notifications.</p>")
}

func writePage(w http.ResponseWriter, status int, content string) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; form-action 'self'; frame-ancestors 'none'")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	fmt.Fprintf(w, unsubscribePage, content)
}
