package oidc

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/ingest/internal/signin/account"
)

// FuzzClaims checks that Postgres can store whatever a provider asserts. Any owner can choose one.
func FuzzClaims(f *testing.F) {
	f.Add(`{"sub":"a","sid":"b","email":"A@a.test","email_verified":"true","realm":{"roles":["x","x",1]}}`,
		`{"preferred_username":"a\u0000","picture":"https://a.test/p","oid":"c"}`, "realm.roles")
	f.Add(`{"groups":"x","name":"\ud800"}`, `{"email":"a@a.test","xms_edov":true}`, "groups")
	f.Fuzz(func(t *testing.T, idToken, userInfo, groupsClaim string) {
		var sets [2]claimSet
		_ = json.Unmarshal([]byte(idToken), &sets[0]) // a set can be nil
		_ = json.Unmarshal([]byte(userInfo), &sets[1])
		var provider account.Provider
		provider.GroupsClaim = groupsClaim
		provider.ExternalIDClaim = "oid"
		c := parseClaims(provider, sets[0], sets[1])
		require.LessOrEqual(t, len(c.Groups), maxGroups)
		for _, value := range append(c.Groups, c.Subject, c.SessionID, c.ExternalID, c.Name, c.VerifiedEmail, c.Picture) {
			require.True(t, utf8.ValidString(value) && !strings.ContainsRune(value, 0), "%q", value)
			require.LessOrEqual(t, len(value), maxURLBytes)
		}
	})
}
