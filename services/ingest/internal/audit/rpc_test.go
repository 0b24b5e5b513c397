package audit_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity"
	"github.com/apiary-relay/apiary/services/ingest/internal/importer"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/retention"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/tokens"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// unaudited lists the ingest RPCs that write no audit record of their own, with the reason.
var unaudited = map[string]string{
	"Publish":          "covered by envelopes and TestAudit_CoversEveryCommand",
	"PublishAsRelay":   "audited like Publish",
	"ImportEvents":     "covered by events.TestCommit_ImportSkipsLiveDeliveryAndWorkflows",
	"ExportState":      "follows ExportEvents",
	"FindCommunity":    "read-only",
	"FindEvents":       "read-only",
	"GetHost":          "read-only",
	"ListOwned":        "read-only",
	"GetJoinPolicy":    "read-only",
	"GetPresence":      "read-only",
	"AcceptJoinPolicy": "stateless",
	"GetRelayKey":      "read-only",
	"GetCursorKey":     "read-only",
	"ListInvites":      "read-only",
	"ListTokens":       "read-only",
	"VerifyToken":      "the authenticated request is audited instead",
	"ReconnectClients": "stateless",
	"SignOverlays":     "stateless",
	"MarkRead":         "read positions are private to their user",
	"ReportSessions":   "presence is ephemeral",
	"ConsumeToken":     "replay protection; the authenticated request is audited instead",

	"PublishRepositoryState": "media audits the push",

	"JoinHuddle":  "kind 48101 records it; only a new channel membership is audited",
	"LeaveHuddle": "kind 48102 records it",
	"RenewHuddle": "leases are ephemeral",
}

// rpcCall is a server method bound to a request.
type rpcCall struct {
	request proto.Message
	run     func(context.Context) error
}

func call[Req proto.Message, Resp any](method func(context.Context, Req) (Resp, error), req Req) rpcCall {
	return rpcCall{req, func(ctx context.Context) error {
		_, err := method(ctx, req)
		return err
	}}
}

// This test fails if an ingest RPC has no row and is not listed in unaudited. The rows run in order
// and build on each other.
func TestAudit_CoversEveryRPC(t *testing.T) {
	f := &recorder{Fixture: storetest.New(t).WithKey()}
	dir := &communities.Server{
		Store: f.Communities, Announce: func(context.Context, txn.Revocation) error { return nil }, WakePurge: func() {},
	}
	invites := &membership.InviteServer{Store: f.Members}
	agents := &membership.AgentServer{Store: f.Members, MaxAgents: 1}
	mod := &moderation.Server{Store: f.Moderation}
	hist := &importer.HistoryServer{Store: f.Events, Identities: f.Identities}
	metadataEvent := nostrtest.Event(t, "source", nostrtest.Kind(nostr.KindGroupMetadata), nostrtest.Tag("d", "c"))
	const host = "one.example"
	ref := &ingestv1.CommunityRef{By: &ingestv1.CommunityRef_Host{Host: host}}
	owner, bob := storetest.Key("owner"), storetest.Key("bob")
	f.CreateChannel("hidden")
	apiTokens := &tokens.Server{DB: f.Events}
	newToken := &ingestv1.CreateTokenRequest{
		Community: f.Community, Actor: bob, Name: secret, Scopes: []string{"repos:read"}, Channels: []string{"hidden"},
	}
	token, err := apiTokens.CreateToken(t.Context(), newToken)
	require.NoError(t, err)
	tokenID := token.GetToken().GetId()
	invite, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("owner"),
		policy.RoleMember, time.Hour, 0)
	require.NoError(t, err)
	_, err = f.Admin.Exec(t.Context(), `INSERT INTO ingest.community_hosts (host) VALUES ('retired.example')`)
	require.NoError(t, err)
	setup := f.next()
	inviteID := setup[len(setup)-1].GetObjectId()
	md, _ := metadata.FromOutgoingContext(rpc.WithOperator(t.Context(), nostrtest.PubKey("operator")))
	ctx := metadata.NewIncomingContext(t.Context(), md)

	covered := map[protoreflect.FullName]bool{}
	for _, tt := range []struct {
		rpcCall
		actor string
		want  string // regular expression for the result of summarize
	}{
		{
			call(invites.MintInvite, &ingestv1.MintInviteRequest{Community: f.Community, Actor: owner, MaxUses: 3}),
			"owner", `invite.created invite:\w{16} expires_at=\d+ max_uses=3`,
		},
		{
			call(invites.ClaimInvite, &ingestv1.ClaimInviteRequest{Community: f.Community, Pubkey: bob, Code: invite.Code}),
			"bob", `invite.claimed invite:` + inviteID,
		},
		{
			call(invites.RevokeInvite, &ingestv1.RevokeInviteRequest{Community: f.Community, Actor: owner, Id: inviteID}),
			"owner", `invite.revoked invite:` + inviteID,
		},
		{call(apiTokens.CreateToken, newToken), "bob", `token.created token:\w{16} expires_at=\d+ scopes=repos:read`},
		{
			call(apiTokens.RevokeToken, &ingestv1.RevokeTokenRequest{Community: f.Community, Actor: owner, Id: tokenID}),
			"owner", `token.revoked token:` + tokenID,
		},
		{
			call(agents.Attest, &ingestv1.AttestRequest{Community: f.Community, Agent: storetest.Key("bot"), Owner: bob}),
			"bot", `agent.attested pubkey:\w+ owner=bob`,
		},
		{
			call(mod.Moderate, &ingestv1.ModerateRequest{
				Community: f.Community, Actor: owner, Change: &ingestv1.ModerateRequest_UnallowPubkey{UnallowPubkey: bob},
			}),
			"owner", `member.removed pubkey:bob`,
		},
		{
			call(dir.CreateCommunity, &ingestv1.CreateCommunityRequest{
				Host: "two.example", Name: secret, Access: ingestv1.Access_ACCESS_CLOSED, Owner: bob,
			}),
			"operator", `community.created community access=closed hosts=two.example; member.added pubkey:bob role=owner`,
		},
		{
			call(dir.UpdateCommunity, &ingestv1.UpdateCommunityRequest{
				Host: host, Name: new(secret), Access: ingestv1.Access_ACCESS_CLOSED,
			}),
			"operator", `community.updated community access=closed setting=profile`,
		},
		{
			call(dir.PutMember, &ingestv1.PutMemberRequest{Host: host, Pubkey: bob, Role: "member"}),
			"operator", `member.added pubkey:bob role=member`,
		},
		{
			call(dir.PutMember, &ingestv1.PutMemberRequest{Host: host, Pubkey: bob, Role: "admin"}),
			"operator", `member.role_changed pubkey:bob role=admin`,
		},
		{
			call(dir.InviteOwner, &ingestv1.InviteOwnerRequest{Host: host}),
			"operator", `invite.created invite:\w{16} role=owner`,
		},
		{
			call(dir.RemoveMember, &ingestv1.RemoveMemberRequest{Host: host, Pubkey: bob}),
			"operator", `member.removed pubkey:bob`,
		},
		{
			call(hist.ImportMembers, &ingestv1.ImportMembersRequest{Community: f.Community, Admins: [][]byte{bob, owner}}),
			"operator", `member.added pubkey:bob role=admin`,
		},
		{
			call(hist.ImportAuthors, &ingestv1.ImportAuthorsRequest{
				Community: f.Community, Authors: []*ingestv1.ImportedAuthor{{Pubkey: storetest.Key("author"), Email: secret}},
			}),
			"operator", `identity.imported community authors=1`,
		},
		{
			call((&identity.Server{Store: f.Identities}).ClaimByEmail,
				&ingestv1.ClaimByEmailRequest{Community: f.Community, Pubkey: bob, Email: secret}),
			"bob", `identity.claimed pubkey:\w+ replaced_by=bob`,
		},
		{
			call(hist.ImportChannel, &ingestv1.ImportChannelRequest{
				Community: f.Community, State: [][]byte{nostrtest.Raw(metadataEvent)},
			}),
			"operator", `channel.created channel:c .*visibility=open`,
		},
		{
			call(hist.ExportEvents, &ingestv1.ExportEventsRequest{Community: f.Community}),
			"operator", `history.exported community`,
		},
		{
			call((&retention.Server{DB: f.Events, Communities: f.Communities}).UpdateRetention,
				&ingestv1.UpdateRetentionRequest{Host: "one.example", Days: new(int32(90))}),
			"operator", `retention.updated community days=90`,
		},
		{
			call(dir.PutHost, &ingestv1.PutHostRequest{Community: ref, Alias: "alias.example"}),
			"operator", `host.added host:alias.example`,
		},
		{
			call(dir.RemoveHost, &ingestv1.RemoveHostRequest{Community: ref, Alias: "alias.example"}),
			"operator", `host.removed host:alias.example`,
		},
		{
			call(dir.ReleaseHost, &ingestv1.ReleaseHostRequest{Host: "retired.example"}),
			"operator", `host.released host:retired.example`,
		},
		{
			call(dir.TransferCommunity, &ingestv1.TransferCommunityRequest{Community: ref, NewOwner: bob}),
			"operator", `community.transferred community owner=bob previous_owner=\w+ previous_owner_role=member`,
		},
		{
			call(dir.ArchiveCommunity, &ingestv1.ArchiveCommunityRequest{Community: ref}),
			"operator", `community.archived community`,
		},
		{
			call(dir.UnarchiveCommunity, &ingestv1.UnarchiveCommunityRequest{Community: ref}),
			"operator", `community.unarchived community`,
		},
		{
			call(dir.ArchiveCommunity, &ingestv1.ArchiveCommunityRequest{Community: ref}),
			"operator", `community.archived community`,
		},
		{
			call(dir.DeleteCommunity, &ingestv1.DeleteCommunityRequest{Community: ref, Owner: bob, RequestId: secret}),
			"operator", `community.deleted community owner=bob`,
		},
	} {
		name := proto.MessageName(tt.request)
		covered[name] = true
		require.NoError(t, tt.run(ctx), name)
		records := f.next()
		require.Regexp(t, "^"+tt.want+"$", summarize(records), name)
		for _, r := range records {
			require.Equal(t, storetest.Key(tt.actor), r.GetActor(), name)
			require.Equal(t, r.GetAction() == string(audit.HostReleased), r.GetCommunity() == 0, name)
		}
	}

	protoregistry.GlobalFiles.RangeFilesByPackage(proto.MessageName(ref).Parent(),
		func(file protoreflect.FileDescriptor) bool {
			for i := range file.Services().Len() {
				methods := file.Services().Get(i).Methods()
				for j := range methods.Len() {
					m := methods.Get(j)
					if !covered[m.Input().FullName()] && unaudited[string(m.Name())] == "" {
						t.Errorf("%s has no audit action: add a row, or list it in unaudited", m.FullName())
					}
				}
			}
			return true
		})
}

// This test fails if a case of ModerateRequest.change has no row.
func TestAudit_CoversEveryManagementMethod(t *testing.T) {
	f := &recorder{Fixture: storetest.New(t)}
	f.next()
	bob, id := storetest.Key("bob"), nostr.ID{1}
	rows := map[protoreflect.Name]struct {
		arg  any
		want string
	}{
		"ban_pubkey":     {bob, "user.banned pubkey:bob"},
		"unban_pubkey":   {bob, "user.unbanned pubkey:bob"},
		"allow_pubkey":   {bob, "user.allowed pubkey:bob"},
		"unallow_pubkey": {bob, "member.removed pubkey:bob"},
		"ban_event":      {id[:], "event.banned event:" + id.String()},
		"allow_event":    {id[:], "event.allowed event:" + id.String()},
		"allow_kind":     {uint32(7), "kind.allowed kind:7"},
		"disallow_kind":  {uint32(7), "kind.disallowed kind:7"},
		"block_ip":       {"192.0.2.1", "network.blocked network:192.0.2.1/32"},
		"unblock_ip":     {"192.0.2.1", "network.unblocked network:192.0.2.1/32"},
		"name":           {secret, "community.updated community setting=profile"},
		"description":    {secret, "community.updated community setting=profile"},
		"icon":           {"https://a.example/" + secret, "community.updated community setting=profile"},
		"min_pow":        {uint32(8), "community.updated community min_pow=8"},
		"assign_role": {
			(&ingestv1.RoleAssignment{Pubkey: bob, Role: "guest"}).ProtoReflect(),
			"member.role_changed pubkey:bob role=guest",
		},
	}
	server := &moderation.Server{Store: f.Moderation}
	req := &ingestv1.ModerateRequest{Community: f.Community, Actor: storetest.Key("owner"), Reason: secret}
	fields := req.ProtoReflect().Descriptor().Oneofs().ByName("change").Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		row, ok := rows[field.Name()]
		require.True(t, ok, "add a row for %s", field.Name())
		req.ProtoReflect().Set(field, protoreflect.ValueOf(row.arg))
		_, err := server.Moderate(t.Context(), req)
		require.NoError(t, err, field.Name())
		require.Equal(t, row.want, summarize(f.next()), field.Name())
	}
}
