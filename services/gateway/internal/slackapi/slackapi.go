// Package slackapi adapts the requests and errors of Slack's Web API to the gateway's own. Ingest has the methods.
//
// Slack's clients put arguments and the token in the query, a form or JSON. They expect status 200 with "ok": false
// for every refusal, and status 429 for a rate limit.
package slackapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

// names gives Slack's names to the errors that are not the fault of the arguments.
var names = map[errcode.Code]string{
	errcode.ScopeRequired:      "not_allowed_token_type",
	errcode.Banned:             "account_inactive",
	errcode.MembershipRequired: "account_inactive",
	errcode.RateLimited:        "ratelimited",
	errcode.TooLarge:           "msg_too_long",
	errcode.Internal:           "internal_error",
}

// receiving matches the paths of the methods with which an app receives events.
var receiving = regexp.MustCompile(`/(?:apps|rtm)\.[^/]*$`)

// Adapt lets Slack's clients call next, the complete handler of api.CallSlack. read returns a request's body.
func Adapt(next http.Handler, read func(http.ResponseWriter, *http.Request) ([]byte, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		response := &recorder{ResponseWriter: w}
		if body, err := read(w, r); err != nil {
			httpapi.Fail(response, err)
		} else if in, refusal := normalize(r, body); refusal != nil {
			fail(w, http.StatusOK, refusal.name, refusal.detail)
			return
		} else {
			next.ServeHTTP(response, in)
		}
		if response.status == http.StatusOK {
			_, _ = w.Write(response.body.Bytes()) // fails only if the client has disconnected
			return
		}
		translate(w, response)
	}
}

// normalize returns r as a POST with a bearer token and one JSON object.
func normalize(r *http.Request, body []byte) (*http.Request, *refusal) {
	if receiving.MatchString(r.URL.Path) { // before the token, because Socket Mode has one of another kind
		return nil, &refusal{"unknown_method", api.SlackUnsupported}
	}
	args, refused := decode(r.URL.RawQuery, r.Header.Get("Content-Type"), body)
	if refused != nil {
		return nil, refused
	}
	token, _ := args["token"].(string)
	delete(args, "token")
	if scheme, value, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		token = cmp.Or(strings.TrimSpace(value), token)
	}
	token = strings.TrimPrefix(token, "xoxb-") // some tools insist on it
	switch {
	case token == "":
		return nil, &refusal{"not_authed", "give a bot's token as a bearer token, or in the argument token"}
	case !strings.HasPrefix(token, api.TokenPrefix):
		return nil, &refusal{"invalid_auth", "a bot's token starts with " + api.TokenPrefix}
	}
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(args) // it has only decoded values
	in := r.Clone(r.Context())
	in.Method = http.MethodPost
	in.URL.RawQuery = ""
	in.Header = http.Header{
		"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"},
		api.IdempotencyKeyHeader: r.Header[api.IdempotencyKeyHeader],
	}
	in.Body = io.NopCloser(&encoded)
	in.ContentLength = int64(encoded.Len())
	in.TransferEncoding = nil
	return in, nil
}

// translate sends the api.Error in response as Slack would.
func translate(w http.ResponseWriter, response *recorder) {
	var e api.Error
	_ = json.Unmarshal(response.body.Bytes(), &e) // the status is enough
	status := http.StatusOK
	name := "invalid_arguments"
	switch {
	case response.status == http.StatusTooManyRequests:
		status = response.status
		w.Header().Set("Retry-After", cmp.Or(w.Header().Get("Retry-After"), "1")) // the libraries require it
	case response.status >= http.StatusInternalServerError:
		status = response.status
		name = "service_unavailable"
	case response.status == http.StatusUnauthorized:
		name = "invalid_auth"
	case response.status == http.StatusForbidden, e.Code == errcode.LimitReached:
		name = "restricted_action"
	}
	fail(w, status, cmp.Or(names[e.Code], name), cmp.Or(e.Message, e.Error))
}

func fail(w http.ResponseWriter, status int, name, detail string) {
	w.Header().Del("Content-Length")
	w.Header().Del("WWW-Authenticate")
	w.Header().Set(api.SlackFailureHeader, name)
	httpapi.WriteJSON(w, status, map[string]any{
		"ok": false, "error": name, "response_metadata": map[string][]string{"messages": {detail}},
	})
}

// recorder holds back a response's status and body. The headers and deadlines are those of the real response.
type recorder struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

func (r *recorder) WriteHeader(status int) { r.status = status }

func (r *recorder) Write(p []byte) (int, error) {
	r.status = cmp.Or(r.status, http.StatusOK)
	return r.body.Write(p)
}

// Flush keeps http.ResponseController from flushing the real response.
func (r *recorder) Flush() {}

// Unwrap supports http.ResponseController.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
