package postgres_test

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrate"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// managedServer is a server whose administrator is not a superuser.
type managedServer struct {
	*testing.T
	server url.URL
}

func newManagedServer(t *testing.T) managedServer {
	t.Helper()
	prereq.Slow(t)
	server, err := url.Parse(pgtest.StartServer(t, local.Config{Throwaway: true}))
	require.NoError(t, err)
	s := managedServer{T: t, server: *server}
	s.exec("postgres", "postgres", `DROP DATABASE apiary`, `CREATE ROLE admin LOGIN CREATEDB CREATEROLE`)
	return s
}

func (s managedServer) url(user, database string) string {
	s.server.Path = "/" + database
	return s.server.String() + "&user=" + user
}

func (s managedServer) exec(user, database string, statements ...string) {
	s.Helper()
	p := pool(s.T, s.url(user, database), "")
	defer p.Close()
	for _, statement := range statements {
		_, err := p.Exec(s.Context(), statement)
		require.NoError(s, err, statement)
	}
}

// install follows the top of the guide.
func (s managedServer) install(owner, database string) {
	s.Helper()
	command, _, _ := strings.Cut(string(repo.ReadFile(s, "services/docs/how-to/postgres.md")), "export DATABASE_URL")
	names := strings.NewReplacer(" app", " "+owner, " apiary", " "+database)
	for _, match := range regexp.MustCompile(`-c "([^"]+)"`).FindAllStringSubmatch(command, -1) {
		s.exec("admin", "postgres", names.Replace(match[1]))
	}
	cfg := config.MustDefault(postgres.Config{})
	s.exec("admin", "postgres", cfg.RoleScript(owner))
	require.NoError(s, migrate.Up(s.Context(), s.url(owner, database)))
}

// guideSQL returns a block of the guide's section on sharing a server.
func (s managedServer) guideSQL(block int) string {
	_, section, _ := strings.Cut(string(repo.ReadFile(s, "services/docs/how-to/postgres.md")), "## Share a server")
	return regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(section, -1)[block][1]
}

// closeDatabase follows the guide's steps for an existing database.
func (s managedServer) closeDatabase(owner, database string) {
	s.Helper()
	names := strings.NewReplacer(" app ", " "+owner+" ", " app;", " "+owner+";", "DATABASE apiary", "DATABASE "+database)
	s.exec("admin", "postgres", names.Replace(s.guideSQL(1)))
}

// read returns the error of reading the database's events as ingest.
func (s managedServer) read(user, database string) error {
	conn, err := pgx.Connect(s.Context(), s.url(user, database))
	if err != nil {
		return err
	}
	defer conn.Close(s.Context())
	_, err = conn.Exec(s.Context(), `SET ROLE apiary_ingest; SELECT FROM ingest.events`)
	return err
}

func (s managedServer) exposures(user, database string) []string {
	s.Helper()
	list, err := postgres.Exposures(s.Context(), pool(s.T, s.url(user, database), "apiary_search"))
	require.NoError(s, err)
	return list
}

func TestGuide_KeepsInstallationsOnAManagedServerApart(t *testing.T) {
	t.Parallel()
	s := newManagedServer(t)
	s.install("app", "apiary")
	s.install("staging", "copy")
	s.exec("admin", "postgres", s.guideSQL(0))
	s.closeDatabase("app", "apiary")
	for _, user := range []string{"app", "app_ingest"} {
		require.NoError(t, s.read(user, "apiary"), user)
		require.ErrorContains(t, s.read(user, "copy"), "permission denied for database", user)
	}
	require.ErrorContains(t, s.read("staging", "apiary"), "permission denied for database")
	require.Empty(t, s.exposures("app", "apiary"))
}

func TestExposures_NameEachWayIntoAnotherInstallation(t *testing.T) {
	t.Parallel()
	s := newManagedServer(t)
	s.install("app", "apiary")
	s.exec("admin", "postgres", `GRANT CONNECT ON DATABASE apiary TO PUBLIC`, `CREATE DATABASE unrelated`)
	require.Empty(t, s.exposures("app", "apiary"), "one installation")
	s.install("staging", "copy")

	for _, grantee := range []string{"PUBLIC", "staging", "apiary_media"} {
		s.exec("app", "apiary", `GRANT CONNECT ON DATABASE apiary TO `+grantee)
		require.NoError(t, s.read("staging", "apiary"), grantee)
		found := s.exposures("staging", "copy")
		require.Equal(t, []string{"the login staging can enter the databases of several installations: " +
			"apiary with CONNECT, copy as its owner"}, found, grantee)
		require.Equal(t, found, s.exposures("app", "apiary"), grantee)

		s.exec("app", "apiary", `REVOKE CONNECT ON DATABASE apiary FROM `+grantee)
		require.Error(t, s.read("staging", "apiary"), grantee)
		require.Empty(t, s.exposures("app", "apiary"), grantee)
	}
}

func TestExposures_IncludeAServicesOwnLogin(t *testing.T) {
	t.Parallel()
	s := newManagedServer(t)
	s.install("app", "apiary")
	s.install("staging", "copy")
	s.exec("admin", "postgres", s.guideSQL(0), `GRANT CONNECT ON DATABASE copy TO app_ingest`)
	require.NoError(t, s.read("app_ingest", "copy"))
	require.Equal(t, []string{"the login app_ingest can enter the databases of several installations: " +
		"apiary with CONNECT, copy with CONNECT"}, s.exposures("app", "apiary"))
}

// On Cloud SQL, one role owns each database that the API creates, and each user that it creates is a member of it.
func TestExposures_IncludeTheMembersOfOneOwner(t *testing.T) {
	t.Parallel()
	s := newManagedServer(t)
	s.exec("postgres", "postgres", `CREATE ROLE cloudsqlsuperuser CREATEDB CREATEROLE`, `GRANT cloudsqlsuperuser TO admin`)
	cfg := config.MustDefault(postgres.Config{})
	owners := map[string]string{"apiary": "app", "copy": "staging"}
	for database, login := range owners {
		s.exec("admin", "postgres", `CREATE DATABASE `+database+` OWNER cloudsqlsuperuser`,
			`CREATE ROLE `+login+` LOGIN CREATEROLE`, `GRANT `+login+` TO admin`, cfg.RoleScript(login))
		s.exec("postgres", "postgres", `GRANT cloudsqlsuperuser TO `+login,
			`REVOKE CONNECT ON DATABASE `+database+` FROM PUBLIC`)
		require.NoError(t, migrate.Up(t.Context(), s.url(login, database)))
	}
	require.NoError(t, s.read("staging", "apiary"))
	require.Contains(t, s.exposures("staging", "copy"), "the login staging can enter the databases of several "+
		"installations: apiary as a member of its owner cloudsqlsuperuser, copy as a member of its owner cloudsqlsuperuser")

	for database, login := range owners {
		s.closeDatabase(login, database)
		s.exec("postgres", "postgres", `REVOKE cloudsqlsuperuser FROM `+login)
		require.NoError(t, s.read(login, database))
		require.NoError(t, migrate.Up(t.Context(), s.url(login, database)))
	}
	require.ErrorContains(t, s.read("staging", "apiary"), "permission denied for database")
	require.Empty(t, s.exposures("staging", "copy"))
}
