package model_test

import (
	"encoding/base64"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestCheckBlossomToken(t *testing.T) {
	for name, tc := range map[string]struct {
		edit    nostrtest.Option
		wantErr string
	}{
		"unscoped":      {func(*nostr.Event) {}, ""},
		"domain":        {nostrtest.Tag("server", "relay.test"), ""},
		"host and port": {nostrtest.Tag("server", "relay.test:3000"), ""},
		"URL":           {nostrtest.Tag("server", "http://relay.test:3000/"), ""},
		"other domain":  {nostrtest.Tag("server", "evil.test"), "different server"},
		"other port":    {nostrtest.Tag("server", "relay.test:4000"), "different server"},
		"wrong kind":    {nostrtest.Kind(nostr.KindHTTPAuth), "kind 24242"},
		"no content":    {nostrtest.Content(" "), "content"},
		"future":        {nostrtest.CreatedAt(1121), "future"},
		"wrong verb":    {func(e *nostr.Event) { e.Tags[0][1] = "get" }, "t tag"},
		"expired":       {func(e *nostr.Event) { e.Tags[1][1] = "1000" }, "expired"},
		"no expiration": {func(e *nostr.Event) { e.Tags = e.Tags[:1] }, "expiration tag"},
	} {
		t.Run(name, func(t *testing.T) {
			// The content encodes differently in the two base64 alphabets.
			token := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindBlossomAuth), nostrtest.CreatedAt(900),
				nostrtest.Content("???~~~"), nostrtest.Tag("t", "upload"), nostrtest.Tag("expiration", "2000"), tc.edit)
			check := func(encoding *base64.Encoding) error {
				_, err := auth.CheckBlossomToken("Nostr "+encoding.EncodeToString(nostrtest.Raw(token)),
					blossom.Upload, []string{"relay.test:3000"}, time.Unix(1000, 0))
				return err
			}
			if tc.wantErr != "" {
				require.ErrorContains(t, check(base64.RawURLEncoding), tc.wantErr)
				return
			}
			require.NoError(t, check(base64.RawURLEncoding))
			require.NoError(t, check(base64.StdEncoding))
			token.Sig[0]++
			require.Error(t, check(base64.RawURLEncoding))
		})
	}
}

func TestCoversBlob(t *testing.T) {
	hash := blossom.Hash{1}
	scoped := &nostr.Event{Tags: nostr.Tags{{"x", hash.String()}}}
	require.True(t, auth.CoversBlob(scoped, blossom.Delete, hash))
	require.False(t, auth.CoversBlob(scoped, blossom.Get, blossom.Hash{2}))
	require.True(t, auth.CoversBlob(&nostr.Event{}, blossom.Get, hash))
	require.False(t, auth.CoversBlob(&nostr.Event{}, blossom.Delete, hash))
}
