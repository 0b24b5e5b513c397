package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pkgconfig "github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	"github.com/apiary-relay/apiary/services/apiary"
)

// Helm and Compose cannot derive public keys, so both files spell them out.
func TestEvaluationKeys_AreTrusted(t *testing.T) {
	const prefix = serviceauth.PublishedPrefix
	ring := serviceauth.Keyring{}
	for _, caller := range apiary.Callers() {
		ring[caller] = pkgconfig.NewSecret(prefix + caller)
	}
	for _, path := range []string{chart + "/testdata/evaluation.golden.yaml", "../../../deploy/compose/compose.yaml"} {
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		text := string(content)
		for _, entry := range ring.TrustedKeys() {
			require.Contains(t, text, entry, "%s must trust %s", path, entry)
		}
		for _, d := range apiary.Services(&apiary.Config{}) {
			if len(d.Peers) > 0 && strings.Contains(text, "image: apiary/"+d.Name) {
				require.Contains(t, text, prefix+d.Name, "%s must set APIARY_AUTH_KEY for %s", path, d.Name)
			}
		}
	}
}
