package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
)

// maxEchoedField is the maximum length in bytes of a quoted field name in an error message.
const maxEchoedField = 64

// DecodeJSON unmarshals body, which must be exactly one JSON object, into v. It rejects unknown fields
// so that a typo cannot silently select a default. Errors have reason fault.Invalid.
func DecodeJSON(body []byte, v any) error {
	if !bytes.HasPrefix(bytes.TrimLeft(body, " \t\r\n"), []byte{'{'}) {
		return fault.New(fault.Invalid, "the body must be a JSON object")
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if err == nil {
		if _, err = d.Token(); errors.Is(err, io.EOF) {
			return nil
		}
		return fault.New(fault.Invalid, "unexpected data after the JSON object")
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fault.Wrap(fault.Invalid, e.Field+" has the wrong type or is out of range", err)
	}
	// encoding/json has no error type for unknown fields.
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		if len(name) > maxEchoedField {
			name = "with a long name"
		}
		return fault.Wrap(fault.Invalid, "unknown field "+name, err)
	}
	return fault.Wrap(fault.Invalid, "the body must be a JSON object", err)
}

// WriteJSON sends v as an uncacheable JSON response. A json.RawMessage is sent verbatim, which keeps
// signed events byte for byte.
func WriteJSON(w http.ResponseWriter, status int, v any) {
	body, ok := v.(json.RawMessage)
	if !ok {
		var err error
		if body, err = json.Marshal(v); err != nil {
			status = http.StatusInternalServerError
			body = []byte(`{"error":"internal"}`)
		}
	}
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client has disconnected
}

// Error sends {"error": message}.
func Error(w http.ResponseWriter, status int, message string) {
	WriteJSON(w, status, map[string]string{"error": message})
}

// Fail sends the status, headers and public message of err.
func Fail(w http.ResponseWriter, err error) {
	Error(w, PrepareError(w.Header(), err), fault.Message(err))
}

// PrepareError returns the HTTP status for err and sets WWW-Authenticate or Retry-After in h if
// they apply. Use it instead of [Fail] to send a custom error body.
func PrepareError(h http.Header, err error) (status int) {
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return http.StatusRequestEntityTooLarge
	}
	e := fault.From(err)
	switch {
	case e.Reason == fault.AuthRequired && h.Get("WWW-Authenticate") == "":
		h.Set("WWW-Authenticate", "Nostr")
	case e.Reason == fault.Overloaded:
		h.Set("Retry-After", strconv.Itoa(1+rand.N(5))) //nolint:gosec // jitter
	case e.Reason == fault.RateLimited && e.RetryAfter > 0:
		h.Set("Retry-After", strconv.Itoa(int(e.RetryAfter/time.Second)))
	}
	return fault.HTTPStatus(e.Reason)
}
