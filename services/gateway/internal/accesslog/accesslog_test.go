package accesslog

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	auditv1 "github.com/apiary-relay/apiary/proto/gen/apiary/audit/v1"
)

// fakeAudit keeps the first record with each ID, even if it then returns err.
type fakeAudit struct {
	counts map[string]int64
	last   *auditv1.AccessRecord
	err    error
}

func (f *fakeAudit) RecordAccess(
	_ context.Context, req *auditv1.RecordAccessRequest, _ ...grpc.CallOption,
) (*auditv1.RecordAccessResponse, error) {
	for _, r := range req.GetRecords() {
		if f.counts[r.GetId()] == 0 {
			f.counts[r.GetId()], f.last = r.GetCount(), r
		}
	}
	return &auditv1.RecordAccessResponse{}, f.err
}

func (f *fakeAudit) total() (sum int) {
	for _, n := range f.counts {
		sum += int(n)
	}
	return sum
}

func newRecorder() (*Recorder, *fakeAudit) {
	audit := &fakeAudit{counts: map[string]int64{}}
	return New(audit, slog.New(slog.DiscardHandler)), audit
}

func TestRecorder_BoundsFloods(t *testing.T) {
	r, audit := newRecorder()
	for i := range 5000 {
		ip := netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
		r.WebSocket(1, nostr.PubKey{}, ip, fault.AuthRequired)
		r.WebSocket(1, nostr.PubKey{1, byte(i >> 8), byte(i)}, ip, fault.Restricted)
		r.WebSocket(1, nostr.PubKey{}, ip, fault.Overloaded) // not audited
	}
	r.flush(t.Context())
	require.Len(t, audit.counts, 2*(maxRejected+1))
	require.Equal(t, 10_000, audit.total())
}

func TestRecorder_CountsOnceAcrossOutageAndShutdown(t *testing.T) {
	r, audit := newRecorder()
	audit.err = errors.New("response lost")
	for range 5 {
		r.HTTP(httpapi.Caller{Community: 1, PubKey: nostr.PubKey{1}, IP: netip.MustParseAddr("192.0.2.1")}, nil)
		r.flush(t.Context())
	}
	audit.err = nil
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r.Run(ctx, time.Hour)
	require.Equal(t, 5, audit.total())
	require.NotEmpty(t, audit.last.GetActor())
	require.Empty(t, audit.last.GetNetwork(), "users must not be linked to addresses")
}
