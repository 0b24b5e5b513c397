package engine

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

const askStep = "{id: a, action: request_approval, from: any, message: Go}"

// kindRecorder notes the kinds that an engine publishes.
type kindRecorder struct {
	ingestv1.RelayServiceClient
	kinds []nostr.Kind
}

func (k *kindRecorder) PublishAsRelay(
	ctx context.Context, req *ingestv1.PublishAsRelayRequest, _ ...grpc.CallOption,
) (*ingestv1.PublishAsRelayResponse, error) {
	for _, d := range req.GetDrafts() {
		k.kinds = append(k.kinds, nostr.Kind(d.GetKind()))
	}
	return k.RelayServiceClient.PublishAsRelay(ctx, req)
}

func (f *fixture) recordKinds() *kindRecorder {
	k := &kindRecorder{RelayServiceClient: f}
	f.relay = k
	return k
}

func TestTick_WithdrawsApprovalsOfStoppedWorkflows(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for name, tc := range map[string]struct {
		change string
		want   *failure
	}{
		"deleted":  {`DELETE FROM ingest.events WHERE community_id = $1`, errDeleted},
		"disabled": {`UPDATE workflow.definitions SET suspended = true WHERE community_id = $1`, errSuspended},
		"disabled by its owner": {
			`UPDATE workflow.definitions SET enabled = false WHERE community_id = $1`, errSuspended,
		},
		"taken over": {`
WITH e AS (UPDATE ingest.events SET id = sha256(id) WHERE community_id = $1),
v AS (INSERT INTO workflow.versions SELECT key, sha256(version), '' FROM workflow.definitions WHERE community_id = $1)
UPDATE workflow.definitions SET version = sha256(version), taken_over_at = now()
WHERE community_id = $1`, errSuspended},
		"revoked, and may be kept": {`UPDATE workflow.definitions SET made_by = 'gone' WHERE community_id = $1`, nil},
		"in the trash with its channel": {`
UPDATE ingest.channels SET deleted_at = now(), archived_at = now(), visibility = 'private', member_count = 0
WHERE community_id = $1`, nil},
		"unchanged": {`SELECT $1::bigint`, nil},
	} {
		hook := f.create(onWebhook, askStep)
		r := f.finish(f.trigger(hook))
		require.Equal(t, api.StatusWaitingApproval, r.status, name)
		f.exec(tc.change, hook.Community)
		published := f.recordKinds()
		require.NoError(t, f.tick(t.Context(), time.Now()), name)
		require.Equal(t, tc.want, f.get(r.id).Failure, name)
		if tc.want == nil {
			require.Empty(t, published.kinds, name)
		} else {
			require.Equal(t, []nostr.Kind{nostr.KindWorkflowCanceled}, published.kinds, name)
		}
	}
}

func TestPrune_WithdrawsApprovalsFirst(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.finish(f.trigger(f.create(onWebhook, askStep)))
	f.exec(`DELETE FROM ingest.events`)
	published := f.recordKinds()
	f.pruneAt(time.Now())
	require.Equal(t, []nostr.Kind{nostr.KindWorkflowCanceled}, published.kinds)
	require.Empty(t, f.runIDs())
}

func TestAdvance_PublishesNothingOnceTheChannelIsErased(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.trigger(f.create(onWebhook, postStep))
	f.exec(`DELETE FROM ingest.channels`)
	published := f.recordKinds()
	require.Equal(t, errDeleted, f.finish(id).Failure)
	f.finish(id) // the job that flushes the outbox
	require.Empty(t, published.kinds)
}
