package httpapi

import (
	"bytes"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// maxEchoedField is the maximum length in bytes of a quoted field name in an error message.
const maxEchoedField = 64

// decodeInput fills in, a pointer to the route's input, and validates it.
func decodeInput(route *api.Route, r *http.Request, body []byte, in any) error {
	if err := decodeParams(route, r, in); err != nil {
		return err
	}
	if verbatim, ok := in.(json.Unmarshaler); ok {
		return verbatim.UnmarshalJSON(body)
	}
	if route.HasBody() {
		if err := decodeJSON(body, in); err != nil {
			return err
		}
	}
	if v, ok := in.(interface{ Validate() error }); ok {
		if err := v.Validate(); err != nil {
			return fault.Wrap(fault.Invalid, err.Error(), err)
		}
	}
	return nil
}

// decodeParams rejects unknown parameters, so that a misspelled filter does not match everything.
func decodeParams(route *api.Route, r *http.Request, in any) error {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return fault.Wrap(fault.Invalid, "malformed query string", err)
	}
	for _, p := range route.Params() {
		values := []string{r.PathValue(p.Name)}
		if !p.InPath {
			values = query[p.Name]
			query.Del(p.Name)
		}
		// Postgres would reject these, which would look like a fault of the relay.
		if text := strings.Join(values, " "); !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
			return fault.New(fault.Invalid, p.Name+" must be UTF-8 text")
		}
		if err := p.Set(in, values); err != nil {
			return fault.Wrap(fault.Invalid, err.Error(), err)
		}
	}
	for name := range query {
		return Reject(errcode.UnknownParameter, fmt.Sprintf("unknown parameter %.32q", name))
	}
	return nil
}

// decodeJSON unmarshals body, which must be exactly one JSON object, into v. It rejects unknown fields
// so that a typo cannot silently select a default. Errors have reason fault.Invalid.
func decodeJSON(body []byte, v any) error {
	if !utf8.Valid(body) { // encoding/json would replace the invalid bytes
		return fault.New(fault.Invalid, "the body must be UTF-8 text")
	}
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
		message := e.Field + " has the wrong type or is out of range; send " + jsonType(e.Type)
		return fault.Wrap(fault.Invalid, message, err)
	}
	// encoding/json has no error type for unknown fields.
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		if len(name) > maxEchoedField {
			name = "with a long name"
		}
		return Reject(errcode.UnknownParameter, "unknown field "+name)
	}
	return fault.Wrap(fault.Invalid, explainJSON(body, v), err)
}

// explainJSON says why body does not decode into v. encoding/json does not name the field whose own decoder has
// failed, so explainJSON decodes each field alone.
func explainJSON(body []byte, v any) string {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(body, &members); err != nil {
		return "the body is not valid JSON: " + err.Error()
	}
	for _, field := range reflect.VisibleFields(reflect.TypeOf(v).Elem()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if members[name] == nil {
			continue
		}
		err := json.Unmarshal(members[name], reflect.New(field.Type).Interface())
		if errors.Is(err, nostr.ErrBadHex) {
			return name + " is invalid: expected 64 lowercase hex digits"
		}
		if err != nil {
			return fmt.Sprintf("%s is invalid: %.200s", name, err)
		}
	}
	return "a field is invalid; send each field once, with its name in lowercase"
}

// jsonType describes the JSON values that decode into t.
func jsonType(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Pointer:
		return jsonType(t.Elem())
	case t.Kind() == reflect.String, t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return "a string"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case zero.CanInt(), zero.CanUint():
		return "an integer"
	case zero.CanFloat():
		return "a number"
	case t.Kind() == reflect.Slice:
		return "an array"
	}
	return "an object"
}

// encodeJSON escapes neither HTML characters nor line separators, which would change signed events and audit entries.
func encodeJSON(v any) ([]byte, error) {
	if verbatim, ok := v.(interface{ Bytes() []byte }); ok {
		return verbatim.Bytes(), nil
	}
	return jsonv2.Marshal(v, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false))
}

// WriteJSON sends v as an uncacheable JSON response. Only raw handlers need it.
func WriteJSON(w http.ResponseWriter, status int, v any) {
	body, err := encodeJSON(v)
	if err != nil {
		Fail(w, err)
		return
	}
	writeBody(w, status, body)
}

func writeBody(w http.ResponseWriter, status int, body []byte) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client has disconnected
}
