package httpapi

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
)

func TestDecode_RequiresOneObjectWithKnownFields(t *testing.T) {
	type options struct {
		MaxUses *uint32 `json:"max_uses"`
	}
	for body, want := range map[string]string{
		`{}`:                                    "",
		" {\"max_uses\": 3}\n":                  "",
		`{"max_use":3}`:                         `unknown field "max_use"`,
		`{"max_uses":3,"ttl":5}`:                `unknown field "ttl"`,
		`{"` + strings.Repeat("x", 99) + `":1}`: `unknown field with a long name`,
		`{"max_uses":"3"}`:                      `max_uses has the wrong type or is out of range`,
		`{"max_uses":-1}`:                       `max_uses has the wrong type or is out of range`,
		`{"max_uses":3}{"max_uses":4}`:          `unexpected data after the JSON object`,
		`{"max_uses":3} x`:                      `unexpected data after the JSON object`,
		`null`:                                  `the body must be a JSON object`,
		`[]`:                                    `the body must be a JSON object`,
		`{"max_uses":`:                          `the body must be a JSON object`,
		``:                                      `the body must be a JSON object`,
	} {
		err := DecodeJSON([]byte(body), &options{})
		if want == "" {
			require.NoError(t, err, body)
			continue
		}
		require.Equal(t, fault.Invalid, fault.ReasonOf(err), body)
		require.Equal(t, want, fault.Message(err), body)
	}
}
