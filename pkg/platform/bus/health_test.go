package bus_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/certtest"
)

func requireCheckFails(t *testing.T, b *bus.Bus, cause string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorContains(c, b.Check(ctx), cause)
	}, time.Minute, 20*time.Millisecond)
}

func TestCheck_NamesConnectionFailure(t *testing.T) {
	t.Parallel()
	cert, key := certtest.Write(t, t.TempDir(), "localhost")
	server := bustest.New(t, bustest.Listening(), bustest.Configured(fmt.Sprintf(
		"authorization {user: me, password: right}\ntls {cert_file: %q, key_file: %q, ca_file: %[1]q, verify: true}", cert,
		key)))
	login := func(password string) config.Secret {
		return config.NewSecret(strings.Replace(server.URL(), "127.0.0.1", "me:"+password+"@localhost", 1))
	}
	valid := bustest.Config()
	valid.URL, valid.CA, valid.Cert, valid.Key = login("right"), cert, cert, key
	for cause, change := range map[string]func(*bus.Config){
		"Authorization Violation": func(c *bus.Config) { c.URL = login("wrong") },
		"unknown authority":       func(c *bus.Config) { c.CA = "" },
		"certificate required":    func(c *bus.Config) { c.Cert, c.Key = "", "" },
		"connection refused":      func(c *bus.Config) { c.URL = config.NewSecret("nats://127.0.0.1:1") },
	} {
		cfg := valid
		change(&cfg)
		b := server.ConnectWith(t, cfg)
		requireCheckFails(t, b, cause)
		b.Close()
	}
	b := server.ConnectWith(t, valid)
	awaitConnected(t, b)
	require.NoError(t, b.Check(t.Context()))
	require.True(t, b.Authenticated())
	require.True(t, b.Encrypted())
}
