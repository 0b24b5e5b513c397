package oidc

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
)

func TestAuthAge_TrustsOnlyAPastTime(t *testing.T) {
	for claim, want := range map[string]*time.Duration{
		`1799999940`: new(time.Minute), `1799999940.5`: new(time.Minute), `"1799999940"`: new(time.Minute),
		`1800000060`: new(time.Duration(0)), `1800003600`: nil, `1700000000000`: nil, `1e300`: nil,
		`0`: nil, `-1`: nil, `null`: nil, `true`: nil, `"NaN"`: nil, `"now"`: nil, `[1799999940]`: nil,
	} {
		var set claimSet
		require.NoError(t, json.Unmarshal([]byte(`{"auth_time":`+claim+`}`), &set))
		require.Equal(t, want, set.authAge(time.Unix(1800000000, 0)), claim)
	}
}

func TestValues_ReadsEveryShape(t *testing.T) {
	var set claimSet
	require.NoError(t, json.Unmarshal([]byte(`{"one":"a","list":["b","a","a",null],"numbers":[7,1.5,1e30],
		"objects":[{"value":"a","display":"b"}],"keys":{"a":{"1":"x"},"b":true,"c":false,"d":null},
		"https://a.test/claims":{"roles":["a"]}}`), &set))
	for claim, want := range map[string]string{
		"one": "a", "list": "a b", "numbers": "7", "objects": "a", "keys": "a b", "https://a.test/claims.roles": "a",
		"absent": "",
	} {
		require.Equal(t, want, strings.Join(set.values(claim), " "), claim)
	}
}

func TestParse_KeepsRoleGroupsBeyondLimit(t *testing.T) {
	groups := []any{"staff"}
	for i := range maxGroups {
		groups = append(groups, strconv.Itoa(i))
	}
	var provider account.Provider
	provider.GroupsClaim = "groups"
	provider.MemberGroups = []string{"staff"}
	c := sources{token: claimSet{"groups": groups}}.parse(provider)
	require.Len(t, c.Groups, maxGroups)
	require.Contains(t, c.Groups, "staff")
}

func TestParse_FindsAName(t *testing.T) {
	for want, token := range map[string]claimSet{
		"Dr. Lee": {"name": "Dr. Lee", "given_name": "Ann"},
		"Ann Lee": {"given_name": "Ann", "family_name": "Lee", "preferred_username": "alee"},
		"Ann":     {"name": " ", "given_name": "Ann"},
		"Lee":     {"family_name": "Lee"},
		"alee":    {"preferred_username": "alee", "nickname": "Annie"},
		"Annie":   {"nickname": "Annie"},
	} {
		require.Equal(t, want, sources{token: token}.parse(account.Provider{}).Name)
	}
}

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
		c := sources{token: sets[0], userInfo: sets[1]}.parse(provider)
		require.LessOrEqual(t, len(c.Groups), maxGroups)
		for _, value := range append(c.Groups, c.Subject, c.SessionID, c.ExternalID, c.Name, c.VerifiedEmail, c.Picture) {
			require.True(t, utf8.ValidString(value) && !strings.ContainsRune(value, 0), "%q", value)
			require.LessOrEqual(t, len(value), maxURLBytes)
		}
	})
}
