package operator_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

var errNotFound = fault.New(fault.NotFound, "community not found")

func (d *fakeIngest) ArchiveCommunity(
	_ context.Context, r *ingestv1.ArchiveCommunityRequest,
) (*ingestv1.ArchiveCommunityResponse, error) {
	if host := r.GetCommunity().GetHost(); host != "localhost" && host != "alias.example" {
		return nil, errNotFound
	}
	d.archived = true
	return &ingestv1.ArchiveCommunityResponse{
		Host: "localhost", ArchiveTime: timestamppb.New(timestamppb.Now().AsTime()), Announced: !d.natsDown,
	}, nil
}

func (d *fakeIngest) UnarchiveCommunity(
	_ context.Context, r *ingestv1.UnarchiveCommunityRequest,
) (*ingestv1.UnarchiveCommunityResponse, error) {
	if host := r.GetCommunity().GetHost(); host != "localhost" && host != "alias.example" {
		return nil, errNotFound
	}
	d.archived = false
	return &ingestv1.UnarchiveCommunityResponse{Host: "localhost"}, nil
}

func (d *fakeIngest) TransferCommunity(
	_ context.Context, r *ingestv1.TransferCommunityRequest,
) (*ingestv1.TransferCommunityResponse, error) {
	if string(r.GetNewOwner()) == d.owner {
		return &ingestv1.TransferCommunityResponse{}, nil
	}
	if want := string(r.GetExpectedOwner()); want != "" && want != d.owner {
		return nil, fault.New(fault.Exists, "owner_conflict: the community has a different owner")
	}
	previous := d.owner
	d.owner = string(r.GetNewOwner())
	return &ingestv1.TransferCommunityResponse{Transferred: true, PreviousOwner: []byte(previous)}, nil
}

func (d *fakeIngest) DeleteCommunity(
	_ context.Context, r *ingestv1.DeleteCommunityRequest,
) (*ingestv1.DeleteCommunityResponse, error) {
	if string(r.GetOwner()) != d.owner || r.GetRequestId() != "localhost" {
		return nil, errNotFound
	}
	d.stage++
	return &ingestv1.DeleteCommunityResponse{Stage: d.stage, Removed: 7}, nil
}

func (d *fakeIngest) PutHost(_ context.Context, r *ingestv1.PutHostRequest) (*ingestv1.PutHostResponse, error) {
	return &ingestv1.PutHostResponse{Added: r.GetAlias() == "new.example"}, nil
}

func (d *fakeIngest) RemoveHost(
	_ context.Context, r *ingestv1.RemoveHostRequest,
) (*ingestv1.RemoveHostResponse, error) {
	if r.GetAlias() != "new.example" || r.GetCommunity().GetHost() != "localhost" {
		return nil, errNotFound
	}
	return &ingestv1.RemoveHostResponse{}, nil
}

func (d *fakeIngest) ReleaseHost(
	_ context.Context, r *ingestv1.ReleaseHostRequest,
) (*ingestv1.ReleaseHostResponse, error) {
	return &ingestv1.ReleaseHostResponse{Released: r.GetHost() == "old.example"}, nil
}

func TestDirectory_TransferArchiveDelete(t *testing.T) {
	alice, bob := nostrtest.PubKey("alice"), nostrtest.PubKey("bob")
	d := &fakeIngest{owner: string(alice[:])}
	client, out := serve(t, d)
	requireOutput := func(text string) {
		t.Helper()
		require.Contains(t, out.String(), text)
		out.Reset()
	}
	require.NoError(t, client.Transfer(t.Context(), "localhost", bob.String(), alice.String()))
	requireOutput(alice.String() + " is a member")
	require.NoError(t, client.Transfer(t.Context(), "localhost", bob.String(), ""))
	requireOutput("already owns localhost")
	require.ErrorContains(t, client.Transfer(t.Context(), "localhost", alice.String(), alice.String()), "owner_conflict")
	require.ErrorContains(t, client.Transfer(t.Context(), "localhost", alice.String(), "npub1"), "public key")
	d.owner = ""
	require.NoError(t, client.Transfer(t.Context(), "LOCALHOST", bob.String(), ""))
	requireOutput(bob.String() + " now owns localhost, which had no owner")

	require.EqualError(t, client.Archive(t.Context(), "elsewhere"),
		`archive elsewhere: community not found; check its state with "apiary community list" `+
			`and its owner with "apiary community members"`)
	require.NoError(t, client.Archive(t.Context(), "localhost"))
	require.True(t, d.archived)
	requireOutput("archived localhost at")
	d.natsDown = true
	require.NoError(t, client.Archive(t.Context(), "localhost"))
	requireOutput("connections may stay open for 30 seconds")
	require.NoError(t, client.Unarchive(t.Context(), "localhost"))
	require.False(t, d.archived)
	requireOutput("unarchived localhost (available within 5 seconds)\n")
	require.NoError(t, client.Archive(t.Context(), "alias.example"))
	requireOutput("archived localhost at")
	require.NoError(t, client.Unarchive(t.Context(), "alias.example"))
	requireOutput("unarchived localhost")
	require.Error(t, client.Unarchive(t.Context(), "elsewhere"))

	require.ErrorContains(t, client.Delete(t.Context(), "localhost", alice.String(), "localhost"), "community not found")
	for _, stage := range []string{"for deletion", "deleting localhost (7 rows so far)", "deleted localhost (7 rows)"} {
		require.NoError(t, client.Delete(t.Context(), "localhost", bob.String(), "localhost"))
		requireOutput(stage)
	}
	require.NoError(t, client.Release(t.Context(), "old.example"))
	requireOutput("released old.example")
	require.NoError(t, client.Release(t.Context(), "Free.Example"))
	requireOutput("free.example is not reserved")
}

func TestDirectory_Aliases(t *testing.T) {
	client, out := serve(t, &fakeIngest{})
	require.NoError(t, client.AddAlias(t.Context(), "Localhost", "new.example"))
	require.NoError(t, client.AddAlias(t.Context(), "localhost", "Old.example"))
	require.NoError(t, client.RemoveAlias(t.Context(), "localhost", "new.example"))
	require.Equal(t, []string{
		"added alias new.example to localhost (available within 5 seconds)",
		"old.example is already an alias of localhost",
		"removed alias new.example from localhost; its connections will be closed",
	}, strings.Split(strings.TrimSpace(out.String()), "\n"))
	require.ErrorContains(t, client.RemoveAlias(t.Context(), "localhost", "other.example"),
		"remove alias other.example from localhost: community not found")
}
