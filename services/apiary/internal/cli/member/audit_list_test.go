package member

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/mod/sumdb/note"

	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

func TestListAudit_FollowResumesAfterFailedPage(t *testing.T) {
	t.Parallel()
	private, public, err := note.GenerateKey(rand.Reader, "log")
	require.NoError(t, err)
	signer, err := note.NewSigner(private)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	pages := map[string]string{ // by from, to and cursor
		" 2 ":  `{"entries":[{"seq":1},{"seq":0}]}`,
		"2 4 ": `{"entries":[{"seq":2}],"next":3}`,
		"3 6 ": `{"entries":[{"seq":3},{"seq":5}]}`,
	}
	var size atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if q := r.URL.Query(); r.URL.Path == "/audit/entries" {
			fmt.Fprint(w, pages[q.Get("from")+" "+q.Get("to")+" "+q.Get("cursor")]) // an empty body is an error
			return
		}
		if size.Add(2) > 6 {
			stop()
		}
		signed, err := auditlog.Checkpoint{Log: "log", Size: size.Load()}.Sign(signer)
		if err != nil {
			t.Error(err)
		}
		httpapi.WriteJSON(w, http.StatusOK, auditlog.SignedCheckpoint{Note: signed, Key: public})
	}))
	defer server.Close()

	var stdout, stderr strings.Builder
	flags := auditFlags{Limit: 5}
	flags.Relay, flags.Key = server.URL, aliceKeyFile(t)
	require.NoError(t, flags.print(ctx, command.Env{Out: &stdout, Err: &stderr, JSON: true}, true))
	require.Equal(t, []string{`{"seq":0}`, `{"seq":1}`, `{"seq":2}`, `{"seq":3}`, `{"seq":5}`},
		strings.Fields(stdout.String()))
	require.Contains(t, stderr.String(), "retrying")
}
