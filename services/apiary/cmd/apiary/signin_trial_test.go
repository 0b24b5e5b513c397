//go:build integration

package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// testSignIn runs "apiary sign-in test" and acts as the browser. It returns both outputs.
func (s *site) testSignIn(provider *oidctest.Provider, subject string) (string, error) {
	cmd := command(s.Context(), s.dir, "sign-in", "test", "--no-browser", "--relay", s.url, "--key", "data/operator.key")
	stdin, err := cmd.StdinPipe()
	require.NoError(s, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(s, err)
	cmd.Stderr = cmd.Stdout
	require.NoError(s, cmd.Start())
	var output strings.Builder
	for lines := bufio.NewScanner(stdout); lines.Scan(); fmt.Fprintln(&output, lines.Text()) {
		if !strings.HasPrefix(lines.Text(), provider.URL) {
			continue
		}
		callback := provider.Approve(s, lines.Text(), subject)
		req, err := http.NewRequestWithContext(s.Context(), http.MethodGet, callback.String(), nil)
		require.NoError(s, err)
		resp, err := (&http.Client{Timeout: startTimeout}).Do(req)
		require.NoError(s, err)
		page, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		require.NoError(s, err)
		fmt.Fprintf(stdin, "%s\n", regexp.MustCompile(`\w{4}-\w{4}-\w{4}`).Find(page))
	}
	return output.String(), cmd.Wait()
}

func TestSignInTest_PrintsReport(t *testing.T) {
	provider := oidctest.New(t)
	provider.SetAccount("ada", oidctest.Claims{"groups": []string{"staff"}})
	s := newSite(t, pgtest.URL(t))
	s.serveWithProviders()
	s.run("sign-in set --issuer %s --client-id %s --client-secret %s --member-groups staff --key data/operator.key",
		provider.URL, oidctest.ClientID, provider.Settings().ClientSecret)

	output, err := s.testSignIn(provider, "ada")
	require.NoError(t, err, output)
	require.Regexp(t, `(?s)ID token groups +\["staff"\].*role +member\nrenews +true`, output)

	output, err = s.testSignIn(provider, "stranger")
	require.Error(t, err)
	require.Regexp(t, `(?s)ID token sub +"stranger".*role +refused.*not in a group`, output)
}
