package write_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/apitest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/importer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/offboarding"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/retention"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// unaudited lists the ingest RPCs and routes that write no audit record of their own, with the reason.
var unaudited = map[string]string{
	"Publish":         "covered by envelopes and TestAudit_CoversEveryCommand",
	"PublishAsRelay":  "audited like Publish",
	"ImportEvents":    "covered by events.TestCommit_ImportSkipsLiveDeliveryAndWorkflows",
	"ExportState":     "follows ExportEvents",
	"FindCommunity":   "read-only",
	"FindEvents":      "read-only",
	"GetPresence":     "read-only",
	"GetRelayKey":     "read-only",
	"GetCursorKey":    "read-only",
	"ResolveMentions": "read-only",
	"VerifyToken":     "the authenticated request is audited instead",
	"CheckSessions":   "read-only",
	"SignEvent":       "the event is audited when it is published",
	"SignOverlays":    "stateless",
	"SignMemberList":  "stateless",
	"MarkRead":        "read positions are private to their user",
	"ReportSessions":  "presence is ephemeral",
	"ConsumeToken":    "replay protection; the authenticated request is audited instead",

	"PublishRepositoryState": "media audits the push",
	"AnnounceNotifications":  "the notice is ephemeral",
	"TranslateSlackIDs":      "read-only",
	"ImportSlackIDs":         "grants nothing, and follows ImportAuthors or ExportEvents",
	"SealWorkflowSecret":     "stateless",
	"OpenWorkflowSecrets":    "stateless",

	"JoinHuddle":  "kind 48101 records it; only a new channel membership is audited",
	"LeaveHuddle": "kind 48102 records it",
	"RenewHuddle": "leases are ephemeral",

	api.PostMessage.Route.Pattern:      "the event is audited when it is published",
	api.StartSession.Route.Pattern:     "covered by e2e.TestSessions",
	api.EndSession.Route.Pattern:       "covered by e2e.TestSessions",
	api.RevokeTokens.Route.Pattern:     "audited like RevokeToken",
	api.AttestAgent.Route.Pattern:      "covered by e2e.TestSessions",
	api.ExportKey.Route.Pattern:        "covered by e2e.TestSessions",
	api.ApproveLogin.Route.Pattern:     "the session is audited when the device collects it",
	api.DenyLogin.Route.Pattern:        "grants nothing",
	api.AuthorizeDevice.Pattern:        "grants nothing",
	api.OAuthToken.Pattern:             "starts a session, which is audited like those of StartSession",
	api.RegisterClient.Pattern:         "grants nothing",
	api.GiveConsent.Route.Pattern:      "is audited like CreateToken",
	api.SetOperatorKey.Route.Pattern:   "covered by TestServe_RemovesAReplacedOperatorKey",
	api.KeepDelegation.Route.Pattern:   "covered by e2e.TestDelegations",
	api.RestoreTrash.Route.Pattern:     "covered by the tests of the trash",
	api.EraseTrash.Route.Pattern:       "covered by the tests of the trash",
	api.RevokeGrant.Pattern:            "is audited like RevokeToken",
	api.AcceptJoinPolicy.Route.Pattern: "stateless",
	api.ReconnectClients.Route.Pattern: "stateless",
	api.PreviewRetention.Route.Pattern: "read-only",

	api.AppointChannelOwner.Route.Pattern:    "covered by e2e.TestOffboarding",
	api.DeleteOwnerlessChannel.Route.Pattern: "covered by e2e.TestOffboarding",
}

// rpcCall is a gRPC method or an HTTP operation, bound to a request.
type rpcCall struct {
	name string
	run  func(context.Context, api.Client) error
}

func call[Req proto.Message, Resp any](method func(context.Context, Req) (Resp, error), req Req) rpcCall {
	return rpcCall{string(proto.MessageName(req)), func(ctx context.Context, _ api.Client) error {
		_, err := method(ctx, req)
		return err
	}}
}

func operation[In, Out any](op api.Operation[In, Out], in In) rpcCall {
	return rpcCall{op.Route.Pattern, func(ctx context.Context, c api.Client) error {
		_, err := op.Call(ctx, c, in)
		return err
	}}
}

func (r *recorder) mux() *httpapi.Mux {
	m := httpapi.NewMux(httpapi.Config{Service: api.Ingest, Log: slog.New(slog.NewTextHandler(r.T.Output(), nil))})
	r.Members.Handle(m)
	r.Moderation.Handle(m)
	(&credential.Server{DB: r.Events}).Handle(m)
	(&retention.Server{DB: r.Events, Communities: r.Communities}).Handle(m)
	(&offboarding.Server{DB: r.Events, Communities: r.Communities}).Handle(m)
	(&settings.Server{DB: r.Events, Communities: r.Communities}).Handle(m)
	(&communities.Server{
		Store: r.Communities, Announce: func(context.Context, txn.Revocation) error { return nil }, WakePurge: func() {},
	}).Handle(m)
	return m
}

// as returns a client for the named user. The name "operator" is an operator who calls through a gateway.
func (r *recorder) as(name string) httpapi.Client {
	caller := httpapi.Caller{Operator: name == "operator", PubKey: nostrtest.PubKey(name)}
	if !caller.Operator {
		caller.Community = r.Community
	}
	return apitest.Client(apitest.Partial(r.mux()), caller)
}

// This test fails if an RPC or a mutating route has no row and is not listed in unaudited. The rows run
// in order and build on each other.
func TestAudit_CoversEveryRPC(t *testing.T) {
	f := &recorder{Fixture: storetest.New(t).WithKey()}
	agents := &membership.AgentServer{Store: f.Members, MaxAgents: 1}
	state := &importer.StateServer{DB: f.Events}
	hist := &importer.ImportServer{Store: f.Events, KeyTransfers: f.KeyTransfers}
	metadataEvent := nostrtest.Event(t, "source", nostrtest.Kind(nostr.KindChannelMetadata), nostrtest.Tag("d", "c"))
	const host = "one.example"
	ref := api.CommunityRef{Host: host}
	bobHex := nostrtest.PubKey("bob").String()
	member := api.MemberRef{CommunityRef: ref, PubKey: bobHex}
	leaver := []nostr.PubKey{nostrtest.PubKey("leaver")}
	owned := api.OwnedRef{CommunityRef: ref, AnyOwner: true}
	owner, bob := storetest.Key("owner"), storetest.Key("bob")
	f.CreateChannel("hidden")
	newToken := api.TokenRequest{
		Name: secret, Grant: api.Grant{Scopes: []string{"repos:read"}, Channels: []string{"hidden"}},
	}
	token, err := api.CreateToken.Call(t.Context(), f.as("bob"), newToken)
	require.NoError(t, err)
	link, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("owner"),
		policy.RoleMember, time.Hour, 0)
	require.NoError(t, err)
	invite, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("owner"),
		policy.RoleMember, time.Hour, 0)
	require.NoError(t, err)
	_, err = f.Admin.Exec(t.Context(), `INSERT INTO ingest.community_hosts (host) VALUES ('retired.example')`)
	require.NoError(t, err)
	setup := f.next()
	inviteID := setup[len(setup)-1].GetObjectId()

	covered := map[string]bool{}
	for _, tt := range []struct {
		rpcCall
		actor string // empty for an import, which uses the service key of the operator
		want  string // regular expression for the result of summarize
	}{
		{
			operation(api.CreateInvite, api.InviteRequest{MaxUses: new(uint32(3))}),
			"owner", `invite.created invite:[\w-]{36} expires_at=\d+ max_uses=3`,
		},
		{
			operation(api.ClaimInvite, api.Claim{Code: invite.Code}),
			"bob", `invite.claimed invite:` + inviteID,
		},
		{
			operation(api.RevokeInvite, api.InviteRef{ID: inviteID}),
			"owner", `invite.revoked invite:` + inviteID,
		},
		{
			operation(api.RevokeInviteLink, api.InviteSelector{Code: link.Code}),
			"owner", `invite.revoked invite:[\w-]{36}`,
		},
		{operation(api.CreateToken, newToken), "bob", `token.created token:\w{16} expires_at=\d+ scopes=repos:read`},
		{
			operation(api.RevokeToken, api.TokenRef{ID: token.ID}),
			"owner", `token.revoked token:` + token.ID,
		},
		{
			call(agents.Attest, &ingestv1.AttestRequest{Community: int64(f.Community), Agent: storetest.Key("bot"), Owner: bob}),
			"bot", `agent.attested pubkey:\w+ owner=bob`,
		},
		{
			operation(api.ApplyManagement, []byte(`{"method":"unallowpubkey","params":["`+bobHex+`"]}`)),
			"owner", `member.removed pubkey:bob`,
		},
		{
			operation(api.CreateCommunity, api.CommunityRequest{Host: "two.example", Name: secret, Owner: bobHex}),
			"operator", `community.created community access=closed hosts=two.example; member.added pubkey:bob role=owner`,
		},
		{
			operation(api.UpdateCommunitySettings, api.HostSettings{
				HostQuery: api.HostQuery{Host: host}, Settings: api.Settings{Name: new(secret), Access: new(api.AccessClosed)},
			}),
			"operator", `community.updated community access=closed setting=profile`,
		},
		{
			operation(api.PutCommunityMember, api.MemberRequest{MemberRef: member, Role: "member"}),
			"operator", `member.added pubkey:bob role=member`,
		},
		{
			operation(api.PutCommunityMember, api.MemberRequest{MemberRef: member, Role: "admin"}),
			"operator", `member.role_changed pubkey:bob role=admin`,
		},
		{
			operation(api.Offboard, api.OffboardRequest{PubKeys: leaver, Reason: secret}),
			"owner", `user.offboarded pubkey:\w+`,
		},
		{
			operation(api.OffboardMember, api.OffboardMemberRequest{
				CommunityRef: ref, OffboardRequest: api.OffboardRequest{PubKeys: leaver},
			}),
			"operator", `user.offboarded pubkey:\w+`,
		},
		{
			operation(api.ReinstateMember, api.ReinstateRequest{CommunityRef: ref, Person: bobHex}),
			"operator", `user.reinstated pubkey:bob key_detached=false unbanned=false`,
		},
		{
			operation(api.InviteOwner, ref),
			"operator", `invite.created invite:[\w-]{36} role=owner`,
		},
		{
			operation(api.RemoveCommunityMember, member),
			"operator", `member.removed pubkey:bob`,
		},
		{
			call(state.ApplyRecords, recordsFrom(f, metadataEvent.PubKey, &importerv1.Record{
				Type: importerv1.RecordType_RECORD_TYPE_MEMBER, Id: nostr.PubKey(bob).String(), Role: "admin",
			}, &importerv1.Record{
				Type: importerv1.RecordType_RECORD_TYPE_MEMBER, Id: nostr.PubKey(owner).String(), Role: "admin",
			})),
			"", `member.added pubkey:bob role=admin`,
		},
		{
			call(hist.ImportAuthors, &ingestv1.ImportAuthorsRequest{
				Community: int64(f.Community), Authors: []*ingestv1.ImportedAuthor{{
					Pubkey: storetest.Key("author"),
					Email:  secret,
				}},
			}),
			"", `identity.imported community authors=1`,
		},
		{
			call((&keytransfer.Server{Store: f.KeyTransfers}).ClaimByEmail,
				&ingestv1.ClaimByEmailRequest{Community: int64(f.Community), Pubkey: bob, Email: secret}),
			"bob", `identity.claimed pubkey:\w+ replaced_by=bob`,
		},
		{
			call(state.ApplyRecords, recordsFrom(f, metadataEvent.PubKey, &importerv1.Record{
				Type: importerv1.RecordType_RECORD_TYPE_CHANNEL, Channel: "c", Events: [][]byte{nostrtest.Raw(metadataEvent)},
			})),
			"", `channel.created channel:c .*visibility=open`,
		},
		{
			call(hist.ExportEvents, &ingestv1.ExportEventsRequest{Community: int64(f.Community)}),
			"", `history.exported community`,
		},
		{
			operation(api.SetChannelRetention, api.RetentionChange{Host: host, Channel: "hidden", Days: new(int32(90))}),
			"operator", `retention.updated community #hidden days=90`,
		},
		{
			operation(api.UpdateSettings, api.Settings{RetentionDays: new(90), Downloads: new("public")}),
			"owner", `retention.updated community days=90; community.updated community downloads=public retention_days=90`,
		},
		{
			operation(api.UpdateSettings, api.Settings{HideNotificationText: new(true)}),
			"owner", `community.updated community hide_notification_text=true`,
		},
		{operation(api.CreateInviteEvent, api.Empty{}), "owner", `invite.created invite:[\w-]{36} expires_at=\d+.*`},
		{
			operation(api.AddAlias, api.AliasRequest{CommunityRef: ref, Alias: "alias.example"}),
			"operator", `host.added host:alias.example`,
		},
		{
			operation(api.RenameCommunity, api.RenameRequest{CommunityRef: ref, NewHost: "alias.example"}),
			"operator", `community.updated community host=alias.example`,
		},
		{
			operation(api.RenameCommunity, api.RenameRequest{CommunityRef: ref, NewHost: ref.Host}),
			"operator", `community.updated community host=.*`,
		},
		{
			operation(api.RemoveAlias, api.AliasRequest{CommunityRef: ref, Alias: "alias.example"}),
			"operator", `host.removed host:alias.example`,
		},
		{
			operation(api.ReleaseHost, api.HostRequest{Host: "retired.example"}),
			"operator", `host.released host:retired.example`,
		},
		{
			operation(api.ConfirmClock, api.ClockConfirmation{Date: time.Now().Format(time.DateOnly)}),
			"operator", `clock.confirmed clock previous=\S+`,
		},
		{
			operation(api.TransferCommunity, api.TransferRequest{CommunityRef: ref, NewOwner: bobHex, AnyOwner: true}),
			"operator", `community.transferred community owner=bob previous_owner=\w+ previous_owner_role=member`,
		},
		{
			operation(api.ArchiveCommunity, owned),
			"operator", `community.archived community`,
		},
		{
			operation(api.UnarchiveCommunity, owned),
			"operator", `community.unarchived community`,
		},
		{
			operation(api.ArchiveCommunity, owned),
			"operator", `community.archived community`,
		},
		{
			operation(api.DeleteCommunity, api.DeletionRequest{CommunityRef: ref, Owner: bobHex, RequestID: secret}),
			"operator", `community.deleted community owner=bob`,
		},
	} {
		name := tt.name
		covered[name] = true
		require.NoError(t, tt.run(t.Context(), f.as(tt.actor)), name)
		records := f.next()
		require.Regexp(t, "^"+tt.want+"$", summarize(records), name)
		var actor []byte
		if tt.actor != "" {
			actor = storetest.Key(tt.actor)
		}
		for _, r := range records {
			require.Equal(t, actor, r.GetActor(), name)
			isRelayWide := r.GetAction() == string(audit.HostReleased) || r.GetAction() == string(audit.ClockConfirmed)
			require.Equal(t, isRelayWide, r.GetCommunity() == 0, name)
		}
	}

	for _, route := range apitest.Mutations(api.Ingest) {
		// The end-to-end tests check the records of groups, sign-in and SCIM, which mux does not serve.
		if f.mux().Handler(route) != nil && !covered[route.Pattern] && unaudited[route.Pattern] == "" {
			t.Errorf("%s has no audit action: add a row, or list it in unaudited", route.Pattern)
		}
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("apiary.ingest.v1",
		func(file protoreflect.FileDescriptor) bool {
			for i := range file.Services().Len() {
				methods := file.Services().Get(i).Methods()
				for j := range methods.Len() {
					m := methods.Get(j)
					if !covered[string(m.Input().FullName())] && unaudited[string(m.Name())] == "" {
						t.Errorf("%s has no audit action: add a row, or list it in unaudited", m.FullName())
					}
				}
			}
			return true
		})
}

func TestAudit_CoversEveryManagementMethod(t *testing.T) {
	f := &recorder{Fixture: storetest.New(t)}
	f.next()
	bob := nostrtest.PubKey("bob")
	id := f.MustSend("carol", nostr.KindText, "").ID
	rows := map[string]struct {
		params []any
		want   string
	}{
		"banpubkey":              {[]any{bob}, "user.banned pubkey:bob"},
		"unbanpubkey":            {[]any{bob}, "user.unbanned pubkey:bob"},
		"allowpubkey":            {[]any{bob}, "user.allowed pubkey:bob"},
		"unallowpubkey":          {[]any{bob}, "member.removed pubkey:bob"},
		"assignrole":             {[]any{bob, "guest"}, "member.role_changed pubkey:bob role=guest"},
		"banevent":               {[]any{id}, "event.banned event:" + id.String()},
		"allowevent":             {[]any{id}, "event.allowed event:" + id.String()},
		"allowkind":              {[]any{7}, "kind.allowed kind:7"},
		"disallowkind":           {[]any{7}, "kind.disallowed kind:7"},
		"blockip":                {[]any{"192.0.2.1"}, "network.blocked network:192.0.2.1/32"},
		"unblockip":              {[]any{"192.0.2.1"}, "network.unblocked network:192.0.2.1/32"},
		"changerelayname":        {[]any{secret}, "community.updated community setting=profile"},
		"changerelaydescription": {[]any{secret}, "community.updated community setting=profile"},
		"changerelayicon":        {[]any{"https://a.example/" + secret}, "community.updated community setting=profile"},
		"changerelayminpow":      {[]any{8}, "community.updated community min_pow=8"},
	}
	for _, method := range api.ManagementChanges() {
		row, ok := rows[method]
		require.True(t, ok, "add a row for %s", method)
		body, err := json.Marshal(map[string]any{"method": method, "params": append(row.params, secret)})
		require.NoError(t, err)
		_, err = api.ApplyManagement.Call(t.Context(), f.as("owner"), body)
		require.NoError(t, err, method)
		require.Equal(t, row.want, summarize(f.next()), method)
	}
}

// recordsFrom returns the request with which an import of events sends records.
func recordsFrom(f *recorder, key nostr.PubKey, records ...*importerv1.Record) *importerv1.ApplyRecordsRequest {
	for _, r := range records {
		r.Digest = []byte{1}
		r.CreateOnly = true
	}
	source := &importerv1.Source{Community: int64(f.Community), Name: "events", Keys: [][]byte{key[:]}}
	return &importerv1.ApplyRecordsRequest{Source: source, Records: records}
}

func TestAudit_NamesTheChannelOfARemovedMessage(t *testing.T) {
	f := &recorder{Fixture: storetest.New(t).WithKey()}
	f.MustSend("owner", nostr.KindCreateChannel, "hall", nostrtest.Tag("name", "hall"))
	id := f.MustSend("carol", nostr.KindChat, "hall").ID
	f.next()
	for _, row := range [][2]string{{"banevent", "event.banned"}, {"allowevent", "event.allowed"}} {
		body, err := json.Marshal(map[string]any{"method": row[0], "params": []any{id}})
		require.NoError(t, err)
		_, err = api.ApplyManagement.Call(t.Context(), f.as("owner"), body)
		require.NoError(t, err)
		require.Equal(t, row[1]+" event:"+id.String()+" #hall", summarize(f.next()))
	}
}
