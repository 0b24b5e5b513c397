package git_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/members"
)

// agentRecorder records whether any agent was registered.
type agentRecorder struct {
	ingestv1.AgentServiceClient
	attested atomic.Bool
	until    atomic.Int64
	err      error
}

func (a *agentRecorder) Attest(
	_ context.Context, req *ingestv1.AttestRequest, _ ...grpc.CallOption,
) (*ingestv1.AttestResponse, error) {
	a.attested.Store(true)
	a.until.Store(req.GetUntil().GetSeconds())
	return &ingestv1.AttestResponse{}, a.err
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

func TestMembers_LimitAttestations(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	tag, err := auth.Attest(nostrtest.Key("alice"), nostrtest.PubKey("bot"), "created_at<4000000000")
	require.NoError(t, err)
	token := nostrtest.Event(t, "bot", nostrtest.Tag(tag...))
	checker := members.New(f.catalog, &f.agents)
	check := func(verdict error) error {
		f.agents.err = verdict
		ctx := httpapi.WithCaller(t.Context(), httpapi.Caller{Community: 1})
		_, err := checker.Check(httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), token)
		return err
	}
	outage := fault.New(fault.Overloaded, "ingest is down")
	require.NoError(t, check(outage), "a member needs no attestation")
	require.EqualValues(t, 4_000_000_000, f.agents.until.Load())
	require.ErrorContains(t, check(fault.New(fault.Blocked, "the owner is banned")), "the owner is banned")

	f.exec(`UPDATE ingest.communities SET access = 'closed'`)
	require.ErrorContains(t, check(outage), "ingest is down")
	for i := 0; i < 300 && fault.ReasonOf(err) != fault.RateLimited; i++ {
		err = check(outage)
	}
	require.ErrorContains(t, err, "too many new agents")
}

// The access is read again when a push commits, long after the request was authenticated.
func TestRepository_RequiresMembershipOfTheCommunity(t *testing.T) {
	t.Parallel()
	f := newFixture(t, objstore.Config{})
	f.exec(`UPDATE ingest.communities SET access = 'closed'`)
	_, err := f.catalog.Repository(t.Context(), catalog.User{Community: 1, PubKey: site.Owner}, "", site.Owner, site.Name)
	require.ErrorContains(t, err, "not a relay member")
}

func TestPush_IsRefusedDuringATimeout(t *testing.T) {
	t.Parallel()
	f := newFixture(t, objstore.Config{})
	f.exec(`INSERT INTO ingest.timeouts (community_id, pubkey, decided_by, expires_at) VALUES (1, $1, $1, 'infinity')`,
		site.Owner[:])
	require.Contains(t, f.post(f.start(), strings.NewReader("0000")), "you are timed out", "without an advertisement")

	user := catalog.User{Community: 1, PubKey: site.Owner}
	repo, err := f.catalog.Repository(t.Context(), user, "", site.Owner, site.Name)
	require.NoError(t, err)
	_, err = repo.CheckPush(nil)
	require.ErrorContains(t, err, "you are timed out", "a merge and a commit")
}

func TestBrowse_FindsNoRepositoryWithAnInvalidName(t *testing.T) {
	t.Parallel()
	f := newFixture(t, objstore.Config{})
	f.exec(`UPDATE media.repositories SET name = '.site'`)
	query := api.ContentsQuery{RepositoryRef: api.RepositoryRef{Owner: site.Owner, Name: ".site"}}
	_, err := api.GetRepositoryContents.Call(t.Context(), f.browser(f.start()).client, query)
	require.ErrorContains(t, err, "repository not found")
}
