package member

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

func TestSignInTest_OpensOnlyAWebPage(t *testing.T) {
	t.Parallel()
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"url":"file:///bin/sh"}`)
	}))
	defer relay.Close()
	cmd := &signInTestCmd{NoBrowser: true}
	cmd.Relay = relay.URL
	cmd.Key = aliceKeyFile(t)
	err := cmd.Run(t.Context(), command.Env{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard})
	require.ErrorContains(t, err, "invalid sign-in page")
}
