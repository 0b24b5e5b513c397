package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
)

func warningsFor(t *testing.T, variables string) []string {
	t.Helper()
	var cfg struct {
		MaxConns int           `name:"store.max-conns"`
		URL      config.Secret `name:"store.url"`
		Proxies  string        `name:"gateway.trusted-proxies"`
		Action   bool          `env:"-"`
	}
	opts := config.Options{
		Environ: strings.Fields(variables), OtherVariables: []string{"APIARY_MEDIA_BUCKET"}, ReadFile: files("f", "x"),
	}
	loaded, err := config.Parse("app", &cfg, nil, opts)
	require.NoError(t, err)
	return loaded.Warnings()
}

func TestWarnings_NameTheNearestVariable(t *testing.T) {
	for unknown, nearest := range map[string]string{
		"APIARY_STORE_MAXCONN":        "APIARY_STORE_MAX_CONNS",
		"APIARY_STORE_MAX_CONNS_FILE": "APIARY_STORE_MAX_CONNS", // not a secret
		"APIARY_STORE_URI_FILE":       "APIARY_STORE_URL_FILE",
		"APIARY_PROXIES":              "APIARY_GATEWAY_TRUSTED_PROXIES",
		"APIARY_MEDIA_BUKET":          "APIARY_MEDIA_BUCKET",
		"APIARY_STORE_PORT":           "APIARY_STORE_URL", // no Service has that name
	} {
		require.Equal(t, []string{"unknown variable " + unknown + " is ignored; the nearest name is " + nearest},
			warningsFor(t, unknown+"=hunter2"))
	}
	require.Len(t, warningsFor(t, "APIARY_ACTION=true"), 1, "the flag has no variable")
}

func TestWarnings_IgnoreVariablesWithAnotherPurpose(t *testing.T) {
	require.Empty(t, warningsFor(t, `
		APIARY_STORE_MAX_CONNS=1 APIARY_STORE_URL_FILE=f APIARY_MEDIA_BUCKET=b APIARY_EMPTY= APIARY_TEST_POSTGRES=x HOME=/
		APIARY_SERVICE_HOST=10.0.0.1 APIARY_PORT=tcp://10.0.0.1:80
		APIARY_GATEWAY_SERVICE_HOST=10.0.0.2 APIARY_GATEWAY_SERVICE_PORT=80 APIARY_GATEWAY_SERVICE_PORT_HTTP=80
		APIARY_GATEWAY_PORT=tcp://10.0.0.2:80 APIARY_GATEWAY_PORT_80_TCP=x APIARY_GATEWAY_PORT_80_TCP_PORT=80`))
}
