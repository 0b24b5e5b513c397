package model_test

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/recovery"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestParse_RejectsAnAlteredCode(t *testing.T) {
	text, err := recovery.New(nostrtest.Key("ann"), "One.example", time.Now())
	require.NoError(t, err)
	code, err := recovery.Parse(text)
	require.NoError(t, err)
	require.Equal(t, "one.example", code.Host)

	raw, err := base64.RawURLEncoding.DecodeString(text)
	require.NoError(t, err)
	altered := strings.Replace(string(raw), "One", "Two", 1)
	_, err = recovery.Parse(base64.RawURLEncoding.EncodeToString([]byte(altered)))
	require.ErrorIs(t, err, recovery.ErrMalformed)

	_, err = recovery.Parse(text + "\n")
	require.NoError(t, err)
	_, err = recovery.Parse(text + strings.Repeat("\n", 2048))
	require.ErrorIs(t, err, recovery.ErrMalformed, "only the length is wrong")

	forged, err := wire.DecodeEvent(raw, wire.Limits{})
	require.NoError(t, err)
	forged.Sig[63] ^= 1
	_, err = recovery.Parse(base64.RawURLEncoding.EncodeToString(forged.AppendJSON(nil)))
	require.ErrorIs(t, err, recovery.ErrMalformed)
}

func FuzzParse(f *testing.F) {
	f.Add(nostrtest.RecoveryCode(f, "ann", "one.example", time.Now()))
	f.Fuzz(func(t *testing.T, text string) {
		if code, err := recovery.Parse(text); err == nil {
			require.Equal(t, nostrtest.PubKey("ann"), code.PubKey)
		}
	})
}
