package httpapi

import (
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

func TestDecode_RequiresOneObjectWithKnownFields(t *testing.T) {
	type options struct {
		MaxUses *uint32    `json:"max_uses"`
		IDs     []nostr.ID `json:"ids"`
	}
	for body, want := range map[string]string{
		`{}`:                                    "",
		" {\"max_uses\": 3}\n":                  "",
		`{"max_use":3}`:                         `unknown field "max_use"`,
		`{"max_uses":3,"ttl":5}`:                `unknown field "ttl"`,
		`{"` + strings.Repeat("x", 99) + `":1}`: `unknown field "` + strings.Repeat("x", 64) + `"`,
		`{"MAX_Uses":3}`:                        "",
		`{"maxuses":3}`:                         `unknown field "maxuses"`,
		`{"max_uses":3,"max_uses":4}`:           `max_uses is repeated; send each field once`,
		`{"max_uses":3,"MAX_USES":4}`:           `MAX_USES is repeated; send each field once`,
		`{"max_uses":"3"}`:                      `max_uses has the wrong type or is out of range; send an integer`,
		`{"max_uses":-1}`:                       `max_uses has the wrong type or is out of range; send an integer`,
		`{"max_uses":3}{"max_uses":4}`:          `the body is not valid JSON: invalid character '{' after top-level value`,
		`{"max_uses":3} x`:                      `the body is not valid JSON: invalid character 'x' after top-level value`,
		"{\"\xff\":1}":                          `the body must be UTF-8 text`,
		`null`:                                  `the body must be a JSON object`,
		`[]`:                                    `the body must be a JSON object`,
		`{"max_uses":`:                          `the body is not valid JSON: unexpected EOF`,
		`{"max_uses":3,"ids":["ab"]}`:           `ids.0 is invalid: expected 64 lowercase hex digits`,
		`{"ids":[7]}`:                           `ids.0 has the wrong type or is out of range; send a string`,
		``:                                      `the body must be a JSON object`,
	} {
		err := decodeJSON([]byte(body), &options{})
		if want == "" {
			require.NoError(t, err, body)
			continue
		}
		require.Equal(t, fault.Invalid, fault.ReasonOf(err), body)
		require.Equal(t, want, fault.Message(err), body)
	}
}

func FuzzDecodeInput(f *testing.F) {
	for i := range api.Routes() {
		f.Add(uint(i), "ab", "limit=1&host=a.example&since=2026-01-31T09:00:00Z", []byte(`{"name":"x"}`))
		f.Add(uint(i), "\x00", "", []byte(`{}`))
	}
	routes := api.Routes()
	f.Fuzz(func(t *testing.T, index uint, wildcard, query string, body []byte) {
		route := routes[index%uint(len(routes))]
		if route.Raw {
			return
		}
		r := httptest.NewRequestWithContext(t.Context(), route.Method(), "/", nil)
		r.URL.RawQuery = query
		for _, p := range route.Params() {
			r.SetPathValue(p.Name, wildcard)
		}
		if err := decodeInput(route, r, body, reflect.New(route.In).Interface()); err != nil {
			require.Equal(t, fault.Invalid, fault.ReasonOf(err), route.Pattern)
		}
	})
}
