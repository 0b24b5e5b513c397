//go:build integration

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/internal/programs"
)

func TestReference_IsUpToDate(t *testing.T) {
	bin, out := programs.Bin(t), t.TempDir()
	// The environment must not affect the output.
	t.Setenv("APIARY_GATEWAY_LISTEN", "elsewhere:1")
	t.Setenv("APIARY_MAX_LIMIT", "many")
	t.Setenv("DATABASE_URL", "postgres://me:hunter2@db/apiary")
	var stderr bytes.Buffer
	require.Zero(t, run(t.Context(), []string{"--bin", bin, "--root", "../../..", "-o", out}, &stderr), stderr.String())
	for _, name := range []string{
		referenceDir + "/configuration.md", referenceDir + "/settings.json", referenceDir + "/kinds.md",
		chartDir + "/README.md", chartDir + "/values.schema.json",
	} {
		got, err := os.ReadFile(filepath.Join(out, name))
		require.NoError(t, err)
		want, err := os.ReadFile(filepath.Join("../../..", name))
		require.NoError(t, err)
		require.Equal(t, string(want), string(got), "run make doc")
	}
}

func TestSettings_SameVariablesInBothTopologies(t *testing.T) {
	all, err := describePrograms(t.Context(), programs.Bin(t))
	require.NoError(t, err)
	variables := func(list []program, exclude string) map[string][]string {
		envs, excluded := map[string][]string{}, regexp.MustCompile(exclude)
		for _, p := range list {
			for _, s := range p.settings {
				if !excluded.MatchString(s.Name) {
					envs[s.Name] = s.Envs
				}
			}
		}
		return envs
	}
	// Only the cluster has network connections, and only the all-in-one creates a community at startup.
	cluster := variables(all[:len(all)-1],
		`^(grpc\.listen|\w+\.(targets|fallback)|auth\..+|nats\.(url|ca|cert|key|use-auth-key|credentials))$`)
	allInOne := variables(all[len(all)-1:], `^(communities|disable-default-community)$`)
	require.Equal(t, cluster, allInOne)
	require.Equal(t, []string{"APIARY_INGEST_RELAY_KEY"}, cluster["ingest.relay-key"])
}
