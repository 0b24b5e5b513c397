package write_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog/eventhash"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// secret is used for all free text and codes in these tests. It must never appear in a record.
const secret = "top-secret"

const (
	workflowID     = "00000000-0000-4000-8000-000000000001"
	workflowSource = "{name: " + secret + ", trigger: {on: webhook}, steps: [{id: a, action: delay, duration: 1}]}"
	approvalObject = ` workflow_run:\S+ #hall approval_ref=\w+`

	// Stands in for the workflow service by creating the approvals nostr.ID{1} and nostr.ID{2}.
	sqlRequestApprovals = `
INSERT INTO workflow.approvals (ref, token, run_id, step_id, step_index, approver, expires_at)
SELECT decode(rpad('0' || n, 64, '0'), 'hex'), id, id, 'a', n, 'any', 'infinity'
FROM workflow.runs, generate_series(1, 2) n`
)

// recorder reads the audit log incrementally.
type recorder struct {
	*storetest.Fixture
	seen       int
	aclVersion uint64
}

// accessActions change who can read a community. Other services cache that by the ACL version.
var accessActions = []audit.Action{
	audit.CommunityArchived, audit.CommunityUnarchived,
	audit.CommunityTransferred, audit.CommunityDeleted, audit.IdentityImported, audit.IdentityClaimed,
	audit.InviteClaimed, audit.MemberAdded, audit.MemberRemoved, audit.MemberRoleChanged, audit.MemberLeft,
	audit.UserAllowed, audit.UserBanned, audit.UserUnbanned, audit.UserOffboarded,
}

// next returns the records written since the previous call. It checks that a change of access has
// raised the ACL version.
func (r *recorder) next() []*busv1.AuditRecord {
	r.T.Helper()
	records := r.AuditRecords()[r.seen:]
	r.seen += len(records)
	before := r.aclVersion
	r.aclVersion = r.ACLVersion(r.Community)
	for _, record := range records {
		require.NotContains(r.T, record.String(), secret)
		if record.GetCommunity() == int64(r.Community) && slices.Contains(accessActions, audit.Action(record.GetAction())) {
			require.Greater(r.T, r.aclVersion, before, "%s must raise the ACL version", record.GetAction())
		}
	}
	return records
}

// summarize formats records as "action type:id #channel key=value", separated by semicolons. It
// replaces bob's key with his name.
func summarize(records []*busv1.AuditRecord) string {
	var lines []string
	for _, r := range records {
		parts := []string{r.GetAction(), strings.TrimSuffix(r.GetObjectType()+":"+r.GetObjectId(), ":")}
		if r.GetChannel() != "" {
			parts = append(parts, "#"+r.GetChannel())
		}
		for _, key := range slices.Sorted(maps.Keys(r.GetDetails())) {
			if key != eventhash.Detail {
				parts = append(parts, key+"="+r.GetDetails()[key])
			}
		}
		lines = append(lines, strings.Join(parts, " "))
	}
	return strings.ReplaceAll(strings.Join(lines, "; "), nostrtest.PubKey("bob").String(), "bob")
}

// This test fails if a registered command kind has no row. The rows run in order and build on each
// other.
func TestAudit_CoversEveryCommand(t *testing.T) {
	f := &recorder{Fixture: storetest.New(t).WithKey()}
	type tags = []nostrtest.Option
	tag, bob, hall := nostrtest.Tag, storetest.P("bob"), nostrtest.Channel("hall")
	huddle := nostrtest.Content(`{"ephemeral_channel_id":"` + workflowID + `"}`)
	soon := storetest.Expiration(time.Now().Add(time.Hour))

	f.CreateChannel("general")
	first, second := f.Chat("bob", "general", secret), f.Chat("bob", "general", secret+"2")
	article := f.ValidatedEvent("bob", nostrtest.Kind(30023), tag("d", secret))
	report := f.ValidatedEvent("carol", nostrtest.Kind(nostr.KindReport), bob)
	f.MustAccept(first, second, article, report)
	invite, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("owner"),
		policy.RoleMember, time.Hour, 0)
	require.NoError(t, err)
	require.True(t, f.Submit(f.Command(f.Community, "owner", nostr.KindOpenConversation, bob)).Accepted())
	setup := f.next()
	dm := setup[len(setup)-1].GetChannel()

	covered := map[nostr.Kind]bool{}
	for _, tt := range []struct {
		kind   nostr.Kind
		author string
		tags   tags
		want   string // regular expression for the result of summarize
	}{
		{nostr.KindRelayJoinRequest, "bob", tags{tag("claim", invite.Code)}, `invite.claimed invite:[\w-]{36}`},
		{nostr.KindRelayLeaveRequest, "bob", tags{tag("-")}, `member.left pubkey:bob`},
		{nostr.KindRelayAddMember, "owner", tags{bob}, `member.added pubkey:bob requested_role=member`},
		{nostr.KindRelayChangeRole, "owner", tags{bob, tag("role", "admin")}, `member.role_changed pubkey:bob role=admin`},
		{nostr.KindRelayRemoveMember, "owner", tags{bob}, `member.removed pubkey:bob`},
		{
			nostr.KindRelaySetProfile, "owner",
			tags{tag("icon", "https://a.example/"+secret)},
			`community.updated community setting=profile`,
		},

		{
			nostr.KindCreateChannel, "owner",
			tags{hall, tag("name", secret)},
			`channel.created channel:hall #hall type=stream visibility=open`,
		},
		{
			nostr.KindEditMetadata, "owner",
			tags{hall, tag("private"), tag("topic", secret)},
			`channel.updated channel:hall #hall visibility=private`,
		},
		{
			nostr.KindCreateInvite, "owner", tags{hall, tag("code", secret)}, `invite.created channel:hall #hall expires_at=\d+`,
		},
		{
			nostr.KindUpdatePinList, "owner",
			tags{hall, tag("a", "30023:"+article.Event.PubKey.String()+":"+secret)},
			`channel.pins_updated channel:hall #hall count=1`,
		},
		{nostr.KindJoinRequest, "bob", tags{hall, tag("code", secret)}, `channel_member.joined pubkey:bob #hall`},
		{nostr.KindLeaveRequest, "bob", tags{hall}, `channel_member.left pubkey:bob #hall`},
		{nostr.KindPutUser, "owner", tags{hall, bob, tag("role", "bot")}, `channel_member.set pubkey:bob #hall role=bot`},
		{nostr.KindRemoveUser, "owner", tags{hall, bob}, `channel_member.removed pubkey:bob #hall`},
		{
			nostr.KindWorkflow, "owner",
			tags{hall, tag("d", workflowID), nostrtest.Content(workflowSource)},
			`workflow.saved workflow:` + workflowID + ` #hall`,
		},
		{
			nostr.KindTriggerWorkflow, "owner",
			tags{tag("d", workflowID), nostrtest.Content("")},
			`workflow.triggered workflow:` + workflowID + ` #hall run_id=\S+`,
		},
		{nostr.KindGrantApproval, "owner", tags{tag("d", nostr.ID{1}.String())}, `approval.granted` + approvalObject},
		{nostr.KindDenyApproval, "owner", tags{tag("d", nostr.ID{2}.String())}, `approval.denied` + approvalObject},
		{
			nostr.KindGitRepository, "owner",
			tags{tag("d", "site"), tag("buzz-channel", "hall")},
			`repository.saved repository:site #hall`,
		},
		{
			nostr.KindCreateChannel, "owner",
			tags{tag("h", workflowID), tag("private"), tag("ttl", "3600")},
			`channel.created .*`,
		},
		{nostr.KindHuddleStarted, "owner", tags{hall, huddle}, `huddle.started channel:` + workflowID + ` #hall`},
		{nostr.KindHuddleEnded, "owner", tags{hall, huddle}, `huddle.ended channel:` + workflowID + ` #hall`},
		{nostr.KindDeleteChannel, "owner", tags{hall}, `channel.deleted channel:hall #hall`},

		{nostr.KindOpenConversation, "bob", tags{storetest.P("owner")}, `conversation.opened channel:` + dm + ` #` + dm},
		{
			nostr.KindAddToConversation, "bob", tags{tag("h", dm), storetest.P("carol")}, `conversation.opened channel:\S+ #\S+`,
		},
		{nostr.KindHideConversation, "bob", tags{tag("h", dm)}, `conversation.hidden pubkey:bob`},

		{
			nostr.KindPinMessage, "owner",
			tags{tag("h", "general"), storetest.E(first), nostrtest.Content("")},
			`event.pinned event:` + storetest.HexID(first) + ` #general`,
		},
		{
			nostr.KindUnpinMessage, "owner",
			tags{tag("h", "general"), storetest.E(first), nostrtest.Content("")},
			`event.unpinned event:` + storetest.HexID(first) + ` #general`,
		},
		{
			nostr.KindDeleteEvent, "owner",
			tags{tag("h", "general"), storetest.E(first)},
			`event.deleted event:` + storetest.HexID(first) + ` #general cause=moderation`,
		},
		{
			nostr.KindDeletion, "bob",
			tags{storetest.E(second), storetest.E(report)},
			`event.deleted event:` + storetest.HexID(second) + ` #general`,
		},
		{
			nostr.KindDeletion, "bob", tags{
				storetest.E(article), tag("a", "30023:"+article.Event.PubKey.String()+":"+secret),
			}, `event.deleted event:` + storetest.HexID(article),
		},

		{nostr.KindIdentityArchiveRequest, "owner", tags{bob, tag("-")}, `identity.archived pubkey:bob`},
		{nostr.KindIdentityUnarchiveRequest, "bob", tags{bob, tag("-")}, `identity.unarchived pubkey:bob`},

		{nostr.KindRevokeAgent, "owner", tags{bob}, `agent.revoked pubkey:bob`},
		{nostr.KindTimeout, "owner", tags{bob, soon}, `user.timed_out pubkey:bob expires_at=\d+`},
		{nostr.KindUntimeout, "owner", tags{bob}, `user.timeout_lifted pubkey:bob`},
		{nostr.KindBan, "owner", tags{bob, tag("reason", secret)}, `user.banned pubkey:bob`},
		{nostr.KindUnban, "owner", tags{bob}, `user.unbanned pubkey:bob`},
		{
			nostr.KindResolveReport, "owner",
			tags{tag("report", storetest.HexID(report)), tag("status", "resolved"), tag("action", "ban")},
			`user.banned pubkey:bob; report.resolved event:\w+ action=ban status=resolved`,
		},
		{nostr.KindVanish, "bob", tags{tag("relay", "ALL_RELAYS")}, `user.vanished pubkey:bob`},
	} {
		covered[tt.kind] = true
		c := f.Command(f.Community, tt.author, tt.kind, append(tags{nostrtest.Content(secret)}, tt.tags...)...)
		v := f.Submit(c)
		require.True(t, v.Accepted(), "kind %d: %s", tt.kind, v.Message)
		if tt.kind == nostr.KindTriggerWorkflow {
			_, err := f.Admin.Exec(t.Context(), sqlRequestApprovals)
			require.NoError(t, err)
		}
		records := f.next()
		require.Regexp(t, "^"+tt.want+"$", summarize(records), "kind %d", tt.kind)
		for _, r := range records {
			require.Equal(t, int64(f.Community), r.GetCommunity())
			require.Equal(t, storetest.Key(tt.author), r.GetActor())
			require.Equal(t, c.Event.ID[:], r.GetEventId())
			require.Equal(t, eventhash.Of(c.Event), r.GetDetails()[eventhash.Detail])
		}
		// The note makes the transaction commit.
		f.Commit(c, f.ValidatedEvent("carol", nostrtest.Content(storetest.HexID(c))))
		require.Empty(t, f.next(), "kind %d: a replay must not be audited", tt.kind)
	}
	for n := range 1 << 16 {
		if k := nostr.Kind(n); f.Commands.Supports(k) {
			require.True(t, covered[k], "add a row for command kind %d", k)
		}
	}
}

func TestAudit_CommitsWithChange(t *testing.T) {
	f := &recorder{Fixture: storetest.New(t)}
	f.next()
	verdicts, _ := f.Commit(f.Command(f.Community, "owner", nostr.KindBan, storetest.P("owner")), f.ValidatedEvent("bob"))
	require.Equal(t, []policy.Verdict{moderation.OwnerProtected, {}}, verdicts)
	require.Empty(t, f.next(), "a rejected command must not be audited")

	_, err := f.Admin.Exec(t.Context(), `ALTER TABLE commitlog.audit_records ADD CHECK (false) NOT VALID`)
	require.NoError(t, err)
	ban := f.Command(f.Community, "owner", nostr.KindBan, storetest.P("bob"))
	_, err = f.Events.Commit(t.Context(), []*policy.ValidatedEvent{ban})
	require.Error(t, err)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.banned_pubkeys`), "a change must not commit without its record")
}

func TestAudit_RecordsIndirectChannelChanges(t *testing.T) {
	f := &recorder{Fixture: storetest.New(t)}
	f.MustAccept(
		f.Command(f.Community, "alice", nostr.KindCreateChannel, nostrtest.Channel("shared")),
		f.Command(f.Community, "bob", nostr.KindJoinRequest, nostrtest.Channel("shared")),
		f.Command(f.Community, "alice", nostr.KindCreateChannel, nostrtest.Channel("open"), nostrtest.Tag("ttl", "60")),
		f.Command(f.Community, "alice", nostr.KindCreateChannel, nostrtest.Channel("solo"), nostrtest.Tag("private")),
	)
	f.next()
	f.Moderate(moderation.BanPubKey(nostrtest.PubKey("alice")))
	_, err := f.Channels.ArchiveIdle(t.Context(), clock.Assume(time.Now().Add(time.Hour)), 10)
	require.NoError(t, err)
	require.Equal(t, []string{
		"user.banned pubkey:" + nostrtest.PubKey("alice").String(),
		"channel.updated channel:open #open archived=true cause=idle",
	}, strings.Split(summarize(f.next()), "; "))
}

func TestAudit_NamesADeletedChannelOnlyIfItWasOpen(t *testing.T) {
	f := storetest.New(t).WithKey()
	for visibility, want := range map[string]string{"public": "Plans", "private": ""} {
		f.MustSend("owner", nostr.KindCreateChannel, visibility, nostrtest.Tag("name", "Plans"), nostrtest.Tag(visibility))
		f.MustSend("owner", nostr.KindDeleteChannel, visibility)
		records := f.AuditRecords()
		require.Equal(t, want, records[len(records)-1].GetDetails()["name"])
	}
}
