package chat_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// fakeAttester records its arguments and returns err.
type fakeAttester struct {
	err       error
	last      membership.Attestation
	maxAgents int
}

func (f *fakeAttester) Attest(_ context.Context, a membership.Attestation, maxAgents int) (uint64, error) {
	f.last, f.maxAgents = a, maxAgents
	return 7, f.err
}

func request(agent, owner nostr.PubKey) *ingestv1.AttestRequest {
	return &ingestv1.AttestRequest{Community: 3, Agent: agent[:], Owner: owner[:]}
}

func TestAgentServer_ForwardsAttestation(t *testing.T) {
	t.Parallel()
	bot, bob := nostrtest.PubKey("bot"), nostrtest.PubKey("bob")
	f := &fakeAttester{}
	resp, err := (&membership.AgentServer{Store: f, MaxAgents: 5}).Attest(t.Context(), request(bot, bob))
	require.NoError(t, err)
	require.Equal(t, uint64(7), resp.GetAclVersion())
	require.Equal(t, membership.Attestation{Community: 3, Agent: bot, Owner: bob}, f.last)
	require.Equal(t, 5, f.maxAgents)

	until := time.Unix(4294967295, 0).UTC()
	r := request(bot, bob)
	r.Until = timestamppb.New(until)
	_, err = (&membership.AgentServer{Store: f, MaxAgents: 5}).Attest(t.Context(), r)
	require.NoError(t, err)
	require.Equal(t, until, f.last.Until)
}

func TestAgentServer_RejectsMalformedRequests(t *testing.T) {
	t.Parallel()
	bot, bob := nostrtest.PubKey("bot"), nostrtest.PubKey("bob")
	short, overflow := request(bot, bob), request(bot, bob)
	short.Owner = short.GetOwner()[1:]
	overflow.Until = &timestamppb.Timestamp{Seconds: 1 << 60}
	for name, r := range map[string]*ingestv1.AttestRequest{
		"nothing": {}, "short key": short, "invalid expiration": overflow, "self-attestation": request(bot, bot),
	} {
		_, err := (&membership.AgentServer{Store: &fakeAttester{}, MaxAgents: 5}).Attest(t.Context(), r)
		require.Equal(t, fault.Invalid, fault.ReasonOf(err), name)
	}
}

func TestAgentServer_MapsErrors(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err     error
		reason  fault.Reason
		message string
	}{
		{membership.ErrBanned, fault.Blocked, "you are banned from this community"},
		{txn.ErrNoCommunity, fault.Restricted, "not a relay member"},
		{membership.ErrNotMember, fault.Restricted, "not a relay member"},
		{membership.ErrOtherOwner, fault.Restricted, "this agent has another owner"},
		{membership.ErrPersonAgent, fault.Restricted, "a key that is linked to a company account cannot be an agent"},
		{membership.ErrNestedAgent, fault.Restricted, "an agent cannot own agents"},
		{membership.ErrTooManyAgents, fault.Restricted, "one owner can have at most 5 agents"},
		{context.DeadlineExceeded, fault.Timeout, ""},
		{errors.New("broken"), fault.InternalFault, ""},
	} {
		_, err := (&membership.AgentServer{Store: &fakeAttester{err: c.err}, MaxAgents: 5}).Attest(t.Context(),
			request(nostrtest.PubKey("bot"), nostrtest.PubKey("bob")))
		require.Equal(t, c.reason, fault.ReasonOf(err), c.err)
		if c.message != "" {
			require.Equal(t, c.message, fault.Message(err))
		}
	}
}
