package httpapi

import (
	"bytes"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// maxEchoedField is the maximum length in characters of a field's name in an error message.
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
	return validate(in)
}

// DecodeBody fills and validates in, a pointer to an operation's input, from JSON that did not arrive over HTTP.
func DecodeBody(body []byte, in any) error {
	if err := decodeJSON(body, in); err != nil {
		return err
	}
	return validate(in)
}

func validate(in any) error {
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

// requestOptions keep the value formats of encoding/json, and match names in any letter case.
var requestOptions = jsonv2.JoinOptions(json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false),
	jsonv2.RejectUnknownMembers(true), jsontext.AllowDuplicateNames(false))

// decodeJSON unmarshals body, which must be exactly one JSON object, into v. It rejects unknown and repeated
// fields so that a typo cannot silently select a default. Errors have reason fault.Invalid.
func decodeJSON(body []byte, v any) error {
	if !utf8.Valid(body) {
		return fault.New(fault.Invalid, "the body must be UTF-8 text")
	}
	if !bytes.HasPrefix(bytes.TrimLeft(body, " \t\r\n"), []byte{'{'}) {
		return fault.New(fault.Invalid, "the body must be a JSON object")
	}
	err := jsonv2.Unmarshal(body, v, requestOptions)
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*jsonv2.SemanticError](err); ok {
		return explainField(e)
	}
	e, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case !ok:
		return fault.Wrap(fault.Invalid, "the body is not valid JSON", err)
	case errors.Is(e, jsontext.ErrDuplicateName):
		return fault.Wrap(fault.Invalid, fieldPath(e.JSONPointer)+" is repeated; send each field once", err)
	}
	return fault.Wrap(fault.Invalid, fmt.Sprintf("the body is not valid JSON: %.200s", e.Err), err)
}

// explainField says why the value of a field was refused.
func explainField(e *jsonv2.SemanticError) error {
	field := fieldPath(e.JSONPointer)
	var problem string
	switch {
	case errors.Is(e, jsonv2.ErrUnknownName):
		return Reject(errcode.UnknownParameter, fmt.Sprintf("unknown field %q", field))
	case errors.Is(e, nostr.ErrBadHex):
		problem = " is invalid: expected 64 lowercase hex digits"
	case e.Err == nil, errors.Is(e, strconv.ErrRange), errors.Is(e, strconv.ErrSyntax), notText(e):
		problem = " has the wrong type or is out of range; send " + jsonType(e.GoType)
	default:
		problem = fmt.Sprintf(" is invalid: %.200s", e.Err)
	}
	return fault.Wrap(fault.Invalid, field+problem, e)
}

// notText reports whether a type that is decoded from a string got another value.
func notText(e *jsonv2.SemanticError) bool {
	return e.JSONKind != '"' && e.GoType.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// fieldPath writes a field's position with dots, as in "ids.0".
func fieldPath(p jsontext.Pointer) string {
	return fmt.Sprintf("%.*s", maxEchoedField, strings.Join(slices.Collect(p.Tokens()), "."))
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
