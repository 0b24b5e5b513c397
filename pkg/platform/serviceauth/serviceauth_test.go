package serviceauth

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
)

func mustNew(t *testing.T, cfg Config) *Credentials {
	t.Helper()
	c, err := New(cfg)
	require.NoError(t, err)
	return c
}

func TestVerify_RejectsForgedTokens(t *testing.T) {
	ring := NewKeyring("gateway", "media")
	server, gateway := mustNew(t, ring.Config("")), mustNew(t, ring.Config("gateway"))
	valid, forMedia := gateway.Token("ingest"), gateway.Token("media")
	_, err := server.Verify(forMedia, "media") // a cached signature must not bypass the other checks
	require.NoError(t, err)
	for _, tc := range []struct{ token, want string }{
		{server.Token("ingest"), "no service token"},
		{"...", "not in --auth.trusted-keys"},
		{mustNew(t, NewKeyring("gateway").Config("gateway")).Token("ingest"), "not in --auth.trusted-keys"},
		{forMedia, "belongs to ingest, not media"},
		{strings.Replace(forMedia, "media", "ingest", 1), "invalid"},
		{valid[:64] + mustNew(t, ring.Config("media")).Token("ingest")[64:], "invalid"},
		{strings.Replace(valid, "0.", "1.", 2), ""},
		{valid[:len(valid)-128], "invalid"},
	} {
		_, err := server.Verify(tc.token, "ingest")
		require.ErrorContains(t, err, tc.want, tc.token)
	}
}

func TestToken_ExpiresAndRenews(t *testing.T) {
	c := mustNew(t, NewKeyring("gateway").Config("gateway"))
	future := c.Token("ingest") // the synctest clock starts in 2000
	synctest.Test(t, func(t *testing.T) {
		_, err := c.Verify(future, "ingest")
		require.ErrorContains(t, err, "check the clocks")
		token := c.Token("ingest")
		time.Sleep(tokenWindow) //nolint:forbidigo // advances the synctest clock
		_, err = c.Verify(token, "ingest")
		require.NoError(t, err)
		time.Sleep(time.Second) //nolint:forbidigo // advances the synctest clock
		_, err = c.Verify(token, "ingest")
		require.ErrorContains(t, err, "expired")
		_, err = c.Verify(c.Token("ingest"), "ingest")
		require.NoError(t, err)
	})
}

func TestLoadKeyring_Rotation(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "keys")
	load := func(name string) *Credentials {
		ring, err := LoadKeyring(dir, name)
		require.NoError(t, err)
		return mustNew(t, ring.Config(name))
	}
	before, during := load("gateway"), load("gateway.next")
	require.NoError(t, os.Rename(KeyFile(dir, "gateway.next"), KeyFile(dir, "gateway")))
	after := load("gateway")
	for _, pair := range [][2]*Credentials{{before, during}, {after, during}, {during, after}} {
		caller, err := pair[1].Verify(pair[0].Token("ingest"), "ingest")
		require.NoError(t, err)
		require.Equal(t, "gateway", caller)
	}
	_, err := after.Verify(before.Token("ingest"), "ingest")
	require.Error(t, err)

	require.NoError(t, os.WriteFile(KeyFile(dir, Operator), nil, 0o600))
	_, err = LoadKeyring(dir)
	require.ErrorContains(t, err, "operator.key is shorter")
}

func TestNew_RejectsInvalidConfig(t *testing.T) {
	key := config.NewSecret(randomKey())
	for want, cfg := range map[string]Config{
		"shorter than 32":      {ClientConfig: ClientConfig{Key: config.NewSecret("password")}},
		"entry 1 is not":       {TrustedKeys: []string{key.Reveal()}},
		"have the same key":    Keyring{"gateway": key, "media": key}.Config("media"),
		"must be set together": {ClientConfig: ClientConfig{TLSCert: "cert"}},
		"require auth.tls-ca":  {MutualTLS: true},
		"no PEM certificates":  {ClientConfig: ClientConfig{TLSCA: os.DevNull}},
	} {
		_, err := New(cfg)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), key.Reveal())
	}
}

func TestVerify_BoundsItsCache(t *testing.T) {
	c := mustNew(t, NewKeyring("gateway").Config("gateway"))
	for i := range maxVerified {
		c.verified[strconv.Itoa(i)] = true
	}
	_, err := c.Verify(c.Token("ingest"), "ingest")
	require.NoError(t, err)
	require.Len(t, c.verified, 1)
}

// Verify would panic on a key of another length.
func TestRetire_IgnoresMalformedKeys(t *testing.T) {
	c := mustNew(t, NewKeyring("gateway").Config("gateway"))
	c.Retire([]string{"not hex", "abcd"})
	require.Empty(t, c.RetiredKeys())
}

func TestSupersede_NeverTrustsARetiredKeyAgain(t *testing.T) {
	old := NewKeyring("gateway")
	entries, dropped, err := NewKeyring("gateway").Supersede(old.TrustedKeys())
	require.NoError(t, err)
	require.Equal(t, []string{"gateway"}, dropped)
	_, _, err = old.Supersede(entries)
	require.ErrorContains(t, err, "gateway.key is retired")
}
