package database

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

// sqlSharedLogin reports whether the login can assume another service's role. A superuser always can.
const sqlSharedLogin = `
SELECT EXISTS (SELECT FROM pg_catalog.pg_roles
    WHERE rolname LIKE 'apiary\_%' AND rolname NOT IN (current_user, session_user)
        AND pg_catalog.pg_has_role(session_user, oid, 'MEMBER'))`

// AddProbes implements boot.Pool.
func (p *checkedPool) AddProbes(r *clusterstatus.Reporter) {
	if !verifiesServers(&p.Config().ConnConfig.Config) {
		r.Add("postgres-tls", clusterstatus.Warning("the certificate of the Postgres server is not verified",
			"Add sslmode=verify-full and sslrootcert=PATH to --postgres.url."))
	}
	r.Probes["postgres-neighbors"] = p.probeNeighbors
	if !r.AllInOne { // one process holds every login anyway
		r.Probes["postgres-login"] = p.probeLogin
	}
}

func (p *checkedPool) probeNeighbors(ctx context.Context) (found []*clusterstatus.Finding, _ error) {
	exposures, err := postgres.Exposures(ctx, p)
	for _, problem := range exposures {
		found = append(found, clusterstatus.Error(problem, postgres.ExposureRemedy))
	}
	return found, err
}

func (p *checkedPool) probeLogin(ctx context.Context) (found []*clusterstatus.Finding, _ error) {
	var shared bool
	err := p.QueryRow(ctx, sqlSharedLogin).Scan(&shared)
	if shared {
		found = append(found, clusterstatus.Warning("the database login can assume the roles of other services",
			`Follow "Give each service its own login" in the Postgres guide.`))
	}
	return found, err
}

// verifiesServers reports whether every host in cfg is on this machine or has sslmode=verify-full.
func verifiesServers(cfg *pgconn.Config) bool {
	first := &pgconn.FallbackConfig{Host: cfg.Host, TLSConfig: cfg.TLSConfig}
	hosts := slices.Concat(cfg.Fallbacks, []*pgconn.FallbackConfig{first})
	return !slices.ContainsFunc(hosts, func(h *pgconn.FallbackConfig) bool {
		local := strings.HasPrefix(h.Host, "/") || h.Host == "localhost" || net.ParseIP(h.Host).IsLoopback()
		return !local && (h.TLSConfig == nil || h.TLSConfig.InsecureSkipVerify)
	})
}
