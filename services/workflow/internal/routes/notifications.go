package routes

import (
	"context"
	"fmt"
	"html"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

func (s *server) handleNotifications(m *httpapi.Mux) {
	m.Handle(api.GetNotifications, s.account)
	m.Handle(api.SetPreferences, ofAccount(s, s.notify.SetPreferences))
	m.Handle(api.AddDevice, ofAccount(s, s.notify.AddDevice))
	m.Handle(api.RemoveDevice, ofAccount(s, s.removeDevice))
	m.Handle(api.SetEmail, ofAccount(s, s.notify.SetAddress))
	m.Handle(api.VerifyEmail, ofAccount(s, s.notify.VerifyAddress))
	m.Handle(api.RemoveEmail, ofAccount(s, s.removeAddress))
	m.Handle(api.ReportActivity, s.reportActivity)
	m.HandleRaw(httpapi.Raw(confirmUnsubscribe), api.ConfirmUnsubscribe)
	m.HandleRaw(httpapi.Raw(s.unsubscribe), api.Unsubscribe)
}

// ofAccount returns a handler that applies a change, announces it, and responds with the caller's state.
func ofAccount[In any](
	s *server, apply func(context.Context, httpapi.Caller, In) error,
) httpapi.Handler[In, api.NotificationAccount] {
	return func(ctx context.Context, c httpapi.Caller, in In) (api.NotificationAccount, error) {
		if err := apply(ctx, c, in); err != nil {
			return api.NotificationAccount{}, err
		}
		s.notify.Announce(ctx, c)
		return s.account(ctx, c, api.Empty{})
	}
}

func (s *server) account(ctx context.Context, c httpapi.Caller, _ api.Empty) (api.NotificationAccount, error) {
	account, err := s.notify.Account(ctx, c)
	if err != nil {
		return api.NotificationAccount{}, err
	}
	return *account, nil
}

func (s *server) removeDevice(ctx context.Context, c httpapi.Caller, in api.DeviceRef) error {
	return s.notify.RemoveDevice(ctx, c, in.ID)
}

func (s *server) removeAddress(ctx context.Context, c httpapi.Caller, _ api.Empty) error {
	return s.notify.RemoveAddress(ctx, c)
}

func (s *server) reportActivity(ctx context.Context, c httpapi.Caller, in api.Activity) (api.Empty, error) {
	return api.Empty{}, s.notify.ReportActivity(ctx, c, in)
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
func (s *server) unsubscribe(w http.ResponseWriter, r *http.Request) {
	err := s.mux.Limit(r.Context(), func(ctx context.Context) error {
		return s.notify.Unsubscribe(ctx, httpapi.CallerFrom(ctx), r.PathValue("token"))
	})
	if err != nil {
		err = s.mux.Public(r, err)
		writePage(w, httpapi.PrepareError(w.Header(), err), "<p>Error: "+html.EscapeString(fault.Message(err))+".</p>")
		return
	}
	writePage(w, http.StatusOK, "<p>You are unsubscribed. You can subscribe again in the app, under Notifications.</p>")
}

func writePage(w http.ResponseWriter, status int, content string) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; form-action 'self'; frame-ancestors 'none'")
	// With no-referrer, a browser posts the form with "Origin: null", which the gateway refuses on localhost.
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	fmt.Fprintf(w, unsubscribePage, content)
}
