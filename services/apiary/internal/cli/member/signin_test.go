package member

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// relayWithProvider returns the flags for a relay at which sign-in is optional.
func relayWithProvider(t *testing.T) (flags command.RequestFlags) {
	t.Helper()
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/api/sign-in/impact":
			io.WriteString(w, `{"unlinked":3,"escrowed":5,"lapsed":2}`)
		case r.Method == http.MethodPut:
			body, _ := io.ReadAll(r.Body)
			w.Write(body)
		default:
			io.WriteString(w, `{"issuer":"https://id.example","client_id":"apiary","admit_all":true}`)
		}
	}))
	t.Cleanup(relay.Close)
	flags.Relay = relay.URL
	flags.Timeout = time.Minute
	flags.Key = aliceKeyFile(t)
	return flags
}

func TestSignInSet_CountsAffectedPeople(t *testing.T) {
	t.Parallel()
	notes := func(cmd setCmd) string {
		var stderr strings.Builder
		cmd.RequestFlags = relayWithProvider(t)
		require.NoError(t, cmd.Run(t.Context(), command.Env{Out: io.Discard, Err: &stderr}))
		return stderr.String()
	}
	require.Contains(t, notes(setCmd{Required: new(true)}), "until they link a company account: 3")
	require.Contains(t, notes(setCmd{Escrow: new(false)}), "export their key from the relay: 5")
	require.NotContains(t, notes(setCmd{GroupsClaim: "roles"}), "People who")
}

func TestSignInRemove_CountsAffectedPeople(t *testing.T) {
	t.Parallel()
	var stdout strings.Builder
	cmd := signInRemoveCmd{RequestFlags: relayWithProvider(t)}
	require.NoError(t, cmd.Run(t.Context(), command.Env{Out: &stdout, Err: io.Discard}))
	require.Contains(t, stdout.String(), "export their key from the relay: 5")
	require.Contains(t, stdout.String(), "their access had ended: 2")
}
