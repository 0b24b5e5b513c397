package e2e_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func TestStatus_ListsRunningReplicas(t *testing.T) {
	t.Parallel()
	c := e2e.New(t, e2e.Gateways(2))
	awaitServices := func(want ...string) {
		jobtest.EventuallyWithT(t, func(ct *assert.CollectT) {
			code, body := e2e.OperatorRequest(t, c.Gateway(0), http.MethodGet, "/operator/status", "")
			require.Equal(ct, http.StatusOK, code, body)
			var resp statusv1.GetStatusResponse
			require.NoError(ct, protojson.Unmarshal([]byte(body), &resp))
			var got []string
			for _, r := range resp.GetReplicas() {
				require.Equal(ct, "ready", r.GetState())
				got = append(got, r.GetService())
			}
			require.Equal(ct, want, got)
			require.NotEmpty(ct, resp.GetConsumers())
		}, time.Minute, 10*time.Millisecond)
	}
	awaitServices("audit", "fanout", "gateway", "gateway", "ingest", "media", "search", "workflow")
	c.Kill(t, "gateway-2")
	awaitServices("audit", "fanout", "gateway", "ingest", "media", "search", "workflow")

	code, _ := e2e.OperatorRequestAs(t, c.Gateway(0), "mallory", http.MethodGet, "/operator/status", "")
	require.Equal(t, http.StatusForbidden, code)
}
