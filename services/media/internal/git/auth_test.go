package git_test

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// agentRecorder records whether any agent was registered.
type agentRecorder struct {
	ingestv1.AgentServiceClient
	attested atomic.Bool
}

func (a *agentRecorder) Attest(
	context.Context, *ingestv1.AttestRequest, ...grpc.CallOption,
) (*ingestv1.AttestResponse, error) {
	a.attested.Store(true)
	return &ingestv1.AttestResponse{}, nil
}

func TestServer_IgnoresAttestationOutsideToken(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	tag, err := auth.Attest(nostrtest.Key("mallory"), nostrtest.PubKey("alice"), "")
	require.NoError(t, err)
	header, err := json.Marshal(tag)
	require.NoError(t, err)
	f.local.Git("-c", "http.extraHeader=X-Auth-Tag: "+string(header), "ls-remote", f.start().url)
	require.False(t, f.agents.attested.Load())
}
