package database

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

func TestVerifiesServers(t *testing.T) {
	for url, want := range map[string]bool{
		"postgres://db1,db2/apiary?sslmode=verify-full":  true,
		"postgres://127.0.0.1/apiary?sslmode=disable":    true,
		"postgres:///apiary?host=/run/postgresql":        true,
		"postgres://db/apiary?sslmode=disable":           false,
		"postgres://db/apiary?sslmode=require":           false,
		"postgres://db/apiary?sslmode=verify-ca":         false,
		"postgres://localhost,db/apiary?sslmode=disable": false,
	} {
		cfg, err := pgconn.ParseConfig(url)
		require.NoError(t, err)
		require.Equal(t, want, verifiesServers(cfg), url)
	}
}
