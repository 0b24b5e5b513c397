package operator_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/serviceauth"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/operator"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// fakeIngest serves a single community, localhost.
type fakeIngest struct {
	ingestv1.UnimplementedDirectoryServiceServer
	members map[string]string
	access  ingestv1.Access
	unknown ingestv1.UnknownKinds
	agents  ingestv1.Agents
	// admittedBy is returned by RemoveMember.
	admittedBy []byte

	owner              string
	archived, natsDown bool
	stage              ingestv1.DeletionStage
}

func (d *fakeIngest) CreateCommunity(
	_ context.Context, r *ingestv1.CreateCommunityRequest,
) (*ingestv1.CreateCommunityResponse, error) {
	switch r.GetHost() {
	case "old.example":
		return nil, fault.New(fault.Exists, "host_retired: old.example belongs to a deleted community")
	case "localhost":
		response := &ingestv1.CreateCommunityResponse{Community: 1}
		if len(r.GetAliases()) > 0 {
			response.Differences = []string{"description", "aliases"}
		}
		return response, nil
	}
	return &ingestv1.CreateCommunityResponse{Community: 2, Created: true}, nil
}

func (d *fakeIngest) UpdateCommunity(
	_ context.Context, r *ingestv1.UpdateCommunityRequest,
) (*ingestv1.UpdateCommunityResponse, error) {
	if r.GetHost() != "localhost" {
		return nil, fault.New(fault.NotFound, "no community has this host")
	}
	d.access, d.unknown, d.agents = r.GetAccess(), r.GetUnknownKinds(), r.GetAgents()
	return &ingestv1.UpdateCommunityResponse{}, nil
}

func (d *fakeIngest) PutMember(_ context.Context, r *ingestv1.PutMemberRequest) (*ingestv1.PutMemberResponse, error) {
	d.members[string(r.GetPubkey())] = r.GetRole()
	return &ingestv1.PutMemberResponse{}, nil
}

func (d *fakeIngest) RemoveMember(
	_ context.Context, r *ingestv1.RemoveMemberRequest,
) (*ingestv1.RemoveMemberResponse, error) {
	_, was := d.members[string(r.GetPubkey())]
	delete(d.members, string(r.GetPubkey()))
	return &ingestv1.RemoveMemberResponse{Removed: was, AdmittedBy: d.admittedBy}, nil
}

var keys = serviceauth.NewKeyring(serviceauth.Operator)

func credentials(t *testing.T) *serviceauth.Credentials {
	t.Helper()
	c, err := serviceauth.New(keys.Config(serviceauth.Operator))
	require.NoError(t, err)
	return c
}

// listen runs a server on a unix socket and returns its address.
func listen(t *testing.T, service string, register func(grpc.ServiceRegistrar)) (target string) {
	t.Helper()
	target = "unix://" + filepath.Join(t.TempDir(), "s")
	server := rpc.NewServer(rpc.ServerConfig{Listen: target}, rpc.ServerOptions{
		Deps:    rpc.Deps{Credentials: credentials(t), Service: service},
		Callers: rpc.Callers{serviceauth.Operator: {"apiary." + service + ".v1.DirectoryService"}},
	})
	server.Register(register)
	ctx, cancel := context.WithCancel(t.Context())
	ready, done := make(chan struct{}), make(chan error, 1)
	go func() { done <- server.Run(ctx, func() { close(ready) }) }()
	<-ready
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})
	return target
}

// serve starts d and returns a client and the buffer that it prints to.
func serve(t *testing.T, d *fakeIngest) (*operator.Directory, *strings.Builder) {
	t.Helper()
	target := listen(t, "ingest", func(r grpc.ServiceRegistrar) { ingestv1.RegisterDirectoryServiceServer(r, d) })
	var out strings.Builder
	client, err := operator.Dial(target, credentials(t), command.Env{Out: &out})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	return client, &out
}

func TestDirectory_CommunitiesAndMembers(t *testing.T) {
	d := &fakeIngest{members: map[string]string{}}
	client, out := serve(t, d)
	alice := nostrtest.PubKey("alice")

	require.NoError(t, client.CreateCommunity(t.Context(),
		operator.Create{Host: "Team.Example.:443", Access: "closed", Owner: alice.String()}))
	require.Equal(t, "created closed community team.example (available within 5 seconds)\n", out.String())
	require.NoError(t, client.CreateCommunity(t.Context(), operator.Create{Host: "localhost", Access: "open"}))
	require.Contains(t, out.String(), "community localhost already exists")
	require.NoError(t, client.CreateCommunity(t.Context(),
		operator.Create{Host: "localhost", Aliases: []string{"other.example"}, Access: "open", IfMissing: true}))
	require.EqualError(t, client.CreateCommunity(t.Context(),
		operator.Create{Host: "localhost", Aliases: []string{"other.example"}, Access: "open"}),
		"create community localhost: already exists with different settings (description, aliases); "+
			"change it with the set, alias, transfer or unarchive command")
	retired := operator.Create{Host: "old.example", Access: "open"}
	require.EqualError(t, client.CreateCommunity(t.Context(), retired),
		"create community old.example: host_retired: old.example belongs to a deleted community; "+
			`once the deletion completes, run "apiary community release old.example"`)
	retired.IfMissing = true
	require.NoError(t, client.CreateCommunity(t.Context(), retired))

	require.NoError(t, client.UpdateCommunity(t.Context(), operator.Update{Host: "localhost", Access: "closed"}))
	require.Contains(t, out.String(), "updated community localhost\n")
	require.Equal(t, ingestv1.Access_ACCESS_CLOSED, d.access)
	require.NoError(t, client.UpdateCommunity(t.Context(),
		operator.Update{Host: "localhost", UnknownKinds: "registry-only"}))
	require.Equal(t, ingestv1.UnknownKinds_UNKNOWN_KINDS_REGISTRY_ONLY, d.unknown)
	require.NoError(t, client.UpdateCommunity(t.Context(), operator.Update{Host: "localhost", Agents: "refuse"}))
	require.Equal(t, ingestv1.Agents_AGENTS_REFUSE, d.agents)
	require.NoError(t, client.PutMember(t.Context(), "LOCALHOST", alice.String(), "admin"))
	require.Contains(t, out.String(), alice.String()+" now has role admin in localhost\n")
	require.Equal(t, map[string]string{string(alice[:]): "admin"}, d.members)
	npub, err := nip19.Ref{Type: nip19.PubKey, PubKey: alice}.Encode()
	require.NoError(t, err)
	require.NoError(t, client.RemoveMember(t.Context(), "127.0.0.1", npub))
	require.Contains(t, out.String(), "removed "+npub+" from localhost\n")
	require.Empty(t, d.members)
	require.ErrorContains(t, client.RemoveMember(t.Context(), "localhost", npub),
		`is not a member; run "apiary community members localhost"`)

	// An agent keeps access through its owner, whether or not it was a member itself.
	require.NotContains(t, out.String(), "still has access")
	owner := nostrtest.PubKey("owner")
	d.admittedBy = owner[:]
	require.NoError(t, client.PutMember(t.Context(), "localhost", npub, "member"))
	require.NoError(t, client.RemoveMember(t.Context(), "localhost", npub))
	agentNote := "but it still has access as an agent of " + owner.String()
	require.Contains(t, out.String(), npub+" from localhost, "+agentNote)
	require.ErrorContains(t, client.RemoveMember(t.Context(), "localhost", npub), npub+" is not a member, "+agentNote)
}

func TestDirectory_Errors(t *testing.T) {
	client, _ := serve(t, &fakeIngest{})
	err := client.UpdateCommunity(t.Context(), operator.Update{Host: "elsewhere", Access: "open"})
	require.EqualError(t, err, "update community elsewhere: no community has this host")
	require.ErrorContains(t, client.UpdateCommunity(t.Context(), operator.Update{Host: "localhost"}), "nothing to change")
	require.ErrorContains(t, client.UpdateCommunity(t.Context(), operator.Update{
		Host: "localhost", UnknownKinds: "some",
	}), "allow or registry-only")
	require.ErrorContains(t, client.UpdateCommunity(t.Context(), operator.Update{Host: "localhost", Agents: "some"}),
		"admit or refuse")
	require.ErrorContains(t, client.UpdateCommunity(t.Context(), operator.Update{Host: "localhost", Access: "ajar"}),
		"open, closed or public")
	require.ErrorContains(t, client.PutMember(t.Context(), "localhost", "npub1", "member"), "public key")

	missing, err := operator.Dial("unix://"+filepath.Join(t.TempDir(), "missing"), credentials(t), command.Env{})
	require.NoError(t, err)
	defer missing.Close()
	err = missing.PutMember(t.Context(), "localhost", nostrtest.PubKey("alice").String(), "member")
	var unreachable *operator.UnreachableError
	require.ErrorAs(t, err, &unreachable)
	require.Regexp(t, `^dial unix \S+missing: connect: no such file or directory$`, unreachable.Reason)
	require.ErrorContains(t, err, "is it running?")
}

func TestDial_IdentifiesWrongService(t *testing.T) {
	search := listen(t, "search", func(r grpc.ServiceRegistrar) {
		searchv1.RegisterDirectoryServiceServer(r, fakeSearch{})
	})
	client, err := operator.Dial(search, credentials(t), command.Env{})
	require.NoError(t, err)
	defer client.Close()
	err = client.PutMember(t.Context(), "localhost", nostrtest.PubKey("alice").String(), "member")
	require.EqualError(t, err, "add member to localhost: the address belongs to search, not ingest; "+
		"check --ingest (the default ports are 7401 for ingest, 7403 for search and 7406 for media)")

	ingest := listen(t, "ingest", func(r grpc.ServiceRegistrar) {
		ingestv1.RegisterDirectoryServiceServer(r, &fakeIngest{})
	})
	reader, err := operator.DialReader(ingest, credentials(t),
		command.Env{}, 1)
	require.NoError(t, err)
	defer reader.Close()
	require.ErrorContains(t, reader.Communities(t.Context()),
		"list communities: the address belongs to ingest, not search; check --search")

	empty := listen(t, "media", func(grpc.ServiceRegistrar) {})
	other, err := operator.Dial(empty, credentials(t), command.Env{})
	require.NoError(t, err)
	defer other.Close()
	require.ErrorContains(t, other.RemoveMember(t.Context(), "localhost", nostrtest.PubKey("alice").String()),
		"belongs to media, not ingest")

	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	clients, err := operator.Dial(strings.TrimPrefix(web.URL, "http://"), credentials(t), command.Env{})
	require.NoError(t, err)
	defer clients.Close()
	require.ErrorContains(t, clients.RemoveMember(t.Context(), "localhost", nostrtest.PubKey("alice").String()),
		"is not a gRPC server")
}
