package model_test

import (
	"encoding/base64"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestCheckGitToken(t *testing.T) {
	for name, tt := range map[string]struct {
		edit nostrtest.Option
		want error
	}{
		"ten minutes old":    {nostrtest.CreatedAt(400), nil},
		"older":              {nostrtest.CreatedAt(399), auth.ErrTime},
		"from the future":    {nostrtest.CreatedAt(1121), auth.ErrTime},
		"another kind":       {nostrtest.Kind(nostr.KindText), auth.ErrKind},
		"another repository": {func(e *nostr.Event) { e.Tags[0][1] += "2" }, auth.ErrURL},
		"another host":       {func(e *nostr.Event) { e.Tags[0][1] = "https://other.test/git/a/b" }, auth.ErrURL},
	} {
		token := nostrtest.Event(t, "ann", nostrtest.Kind(nostr.KindHTTPAuth), nostrtest.CreatedAt(1000),
			nostrtest.Tag("u", "https://relay.test/git/a/b"), tt.edit)
		check := func() error {
			header := "Nostr " + base64.StdEncoding.EncodeToString(nostrtest.Raw(token))
			_, err := auth.CheckGitToken(header, "/git/a/b", []string{"relay.test"}, time.Unix(1000, 0))
			return err
		}
		require.ErrorIs(t, check(), tt.want, name)
		if tt.want == nil {
			token.Sig[63] ^= 1
			require.ErrorIs(t, check(), nostr.ErrBadSignature)
		}
	}
}
