package search

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestConfig_Validate(t *testing.T) {
	cfg := DefaultConfig()
	require.NoError(t, cfg.Validate())
	require.Equal(t, 1000, cfg.MaxLimit)

	var bad Config
	bad.MaxLimit = 10_001
	err := bad.Validate()
	require.ErrorContains(t, err, "limit must be at most 10000, got 10001")
	for _, name := range []string{
		"max-response-size", "max-count", "max-requests", "acquire-timeout", "query-timeout", "replica-lag-timeout",
	} {
		require.ErrorContains(t, err, name+" must be positive, got 0")
	}
	_, err = New(bad, Deps{DB: pgtest.New(t)})
	require.Error(t, err)
	_, err = New(cfg, Deps{})
	require.ErrorContains(t, err, "pool")
}
