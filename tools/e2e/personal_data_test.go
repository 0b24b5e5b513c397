package e2e_test

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// The cases run one after another, because they search all tables and stop services.
func TestPersonalData(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	smtpURL, _ := startSMTP(t)
	c := e2e.New(t, e2e.Configure(func(c *apiary.Config) {
		allowLoopbackProviders(c)
		c.Workflow.PushAllow = []string{"127.0.0.1"}
		c.Workflow.SMTPURL = config.NewSecret(smtpURL)
		c.Workflow.SMTPFrom = "Apiary <apiary@relay.example>"
	}))
	t.Run("markers", func(t *testing.T) {
		o := newLeaverScene(newCompany(t, c))
		o.requireAllMarks()
		exportsOnlyOwnData(o)
		leavesOnlyWhatTheGuideLists(o)
	})
	for name, run := range map[string]func(*company){
		"lifts no ban":                     liftsNoBan,
		"lifts no deactivation":            liftsNoDeactivation,
		"refuses under a legal hold":       refusesErasureUnderHold,
		"refuses the relay's key":          refusesToEraseRelay,
		"continues after a crash":          continuesErasureAfterCrash,
		"deletes one's own account":        deletesOwnAccount,
		"guards the deletion of accounts":  guardsAccountDeletion,
		"keeps replaced keys from a thief": guardsReplacedKeys,
		"signs no request to vanish":       signsNoVanishRequest,
		"bans no throwaway key":            bansNoThrowawayKey,
		"postpones a purge under a hold":   postponesPurgeUnderHold,
		"exports more than a page at once": exportsManyPages,
		"exports no expired event":         exportsNoExpiredEvent,
	} {
		t.Run(name, func(t *testing.T) { run(newCompany(t, c)) })
	}
}

func (co *company) personQuery(key nostr.PubKey) api.PersonQuery {
	return api.PersonQuery{HostQuery: api.HostQuery{Host: co.host}, PubKey: key}
}

func (co *company) startErasure(key nostr.PubKey) error {
	in := api.PersonRef{CommunityRef: api.CommunityRef{Host: co.host}, PubKey: key}
	return errOf(api.ErasePerson.Call(co.Context(), co.c.Operator(co), in))
}

func (co *company) erasure(key nostr.PubKey) api.Erasure {
	co.Helper()
	state, err := api.GetErasure.Call(co.Context(), co.c.Operator(co), co.personQuery(key))
	require.NoError(co, err)
	return state
}

func (co *company) awaitErasure(key nostr.PubKey) {
	co.Helper()
	co.await(func() bool { return len(co.erasure(key).Pending) == 0 })
	require.Zero(co, co.erasure(key).Events)
}

func (co *company) erase(key nostr.PubKey) {
	co.Helper()
	require.NoError(co, co.startErasure(key))
	co.awaitErasure(key)
}

// exportEvents returns the JSON of a key's events.
func (co *company) exportEvents(key nostr.PubKey) (events []string) {
	query := api.EventExportQuery{PersonQuery: co.personQuery(key)}
	for more := true; more; more = query.After != 0 {
		page, err := api.ExportEvents.Call(co.Context(), co.operator(), query)
		require.NoError(co, err)
		for _, ev := range page.Events {
			events = append(events, string(ev))
		}
		query.After = page.Next
	}
	return events
}

// exportFiles returns the contents of a key's uploads, which must be small.
func (co *company) exportFiles(community string, key nostr.PubKey) (files []string) {
	query := api.FileExportQuery{CommunityID: community, PubKey: key}
	for {
		chunk, err := api.ExportFiles.Call(co.Context(), co.operator(), query)
		require.NoError(co, err)
		if chunk.File == nil {
			return files
		}
		files = append(files, string(chunk.Data))
		query.After = chunk.File.SHA256
	}
}

func exportsOnlyOwnData(o *leaverScene) {
	account, err := api.ExportAccount.Call(o.Context(), o.operator(), o.personQuery(o.oldKey))
	require.NoError(o, err)
	require.Equal(o, []nostr.PubKey{o.bob.PubKey(), o.oldKey}, account.Keys)
	parts := []string{string(account.Account)}
	for _, key := range account.Keys {
		parts = slices.Concat(parts, o.exportEvents(key), o.exportFiles(account.CommunityID, key))
	}
	export := strings.Join(parts, "\n")
	require.NotContains(o, export, "Olga's")
	require.NotContains(o, export, "The agent's reply")
	missing := map[string]bool{}
	for _, place := range o.places {
		if !strings.Contains(export, "zqmark"+place+"9") {
			missing[place] = true
		}
	}
	delete(missing, "unverified") // only without -short
	require.ElementsMatch(o, []string{
		"wrap", "quote", "step", "output", "arguments", "read", // Olga or her agent wrote these
		"secret", // a setting of the team's automations
	}, slices.Collect(maps.Keys(missing)))

	o.c.Settle(o, o.host)
	log := o.auditLog()
	for _, part := range []string{"account", "events", "files"} {
		require.Regexp(o, `"user.exported".*`+nostrtest.PubKey(e2e.OperatorKey).String()+`.*"part":"`+part, log)
	}
}

// auditLog returns the community's audit log, which it has verified.
func (co *company) auditLog() string {
	var log bytes.Buffer
	_, err := auditlog.Client{HTTP: co.as(co.owner).HTTP()}.Export(co.Context(), &log, 0)
	require.NoError(co, err)
	_, err = auditlog.Verify(bytes.NewReader(log.Bytes()), auditlog.VerifyOptions{})
	require.NoError(co, err)
	return log.String()
}

// Keep the expected remains in step with "What remains" in services/docs/how-to/erase.md.
func leavesOnlyWhatTheGuideLists(o *leaverScene) {
	o.publish(o.olga.api, sdk.Ban(o.bob.PubKey(), 0, "left"))
	preview := o.erasure(o.oldKey)
	require.Equal(o, int64(3), preview.Files)
	require.Empty(o, preview.Pending)
	require.Subset(o, o.findIDs(), []string{"ingest.scim_members.person", "ingest.group_members.pubkey"})

	o.erase(o.oldKey)
	o.count(`UPDATE media.waiting_objects SET due_at = 'epoch' WHERE @community > 0`)
	o.await(func() bool {
		o.c.Settle(o, o.host)
		return o.count(`SELECT FROM commitlog.entries WHERE community_id = @community AND type = 'removed'
			UNION ALL SELECT FROM search.deletions UNION ALL SELECT FROM media.waiting_objects`) == 0
	})
	require.Equal(o, map[string][]string{
		"channel": {"ingest.channels", "ingest.events"},
		"topic":   {"ingest.channels", "ingest.events"},
		"repository": {
			"audit.blocks", "commitlog.journal", "ingest.addresses", "ingest.events", "media.repositories", "objects",
		},
		"agent":      {"ingest.events", "ingest.names", "search.documents", "search.names"},
		"quote":      {"ingest.events", "search.documents"},
		"sharedfile": {"objects"},
		"read":       {"ingest.turns"},
	}, o.findMarks())
	require.Zero(o, o.countSecrets())
	require.Subset(o, []string{
		// These keep the person out.
		"ingest.people.id", "ingest.people.pubkey", "ingest.leases.pubkey", "ingest.vanished.pubkey",
		"ingest.banned_pubkeys.pubkey", "ingest.banned_pubkeys.decided_by", "ingest.admissions.pubkey",
		"ingest.archived_identities.pubkey", "ingest.archived_identities.replaced_by",
		"ingest.agents.owner", "ingest.revoked_agents.owner", "ingest.credentials.issuer", "commitlog.journal.act",
		// These are the team's channels, conversations, events, repositories and webhooks.
		"ingest.channels.created_by", "ingest.channel_members.pubkey", "ingest.channel_members.added_by",
		"ingest.events.body", "ingest.events.origin", "ingest.events.audience",
		"media.repositories.owner", "media.repositories.pusher", "workflow.webhooks.creator",
		// These logs and queues expire by themselves.
		"audit.blocks.entries", "ingest.moderation_actions.pubkey", "commitlog.entries.body", "workflow.river_job.args",
	}, o.findIDs())
	require.Zero(o, o.count(`SELECT FROM ingest.people WHERE community_id = @community
		AND num_nonnulls(escrowed_key, refresh_token) > 0`))

	reply, err := o.olga.api.Event(o.Context(), o.reply.ID)
	require.NoError(o, err)
	require.Equal(o, "Olga's reply", reply.Content)
	o.agents.await(o.olga, "team", nostr.KindTurnRecord, "Olga's step")
	o.agents.await(o.olga, "bobs", nostr.KindApprovalRequested, "Olga's request")
	file, _, err := o.olga.api.Download(o.Context(), o.shared.SHA256.String())
	require.NoError(o, err)
	defer file.Close()
	data, err := io.ReadAll(file)
	require.NoError(o, err)
	require.Regexp(o, markPattern, string(data))

	log := o.auditLog()
	require.Regexp(o, `"user.erased".*`+o.oldKey.String(), log)
	require.Regexp(o, `"user.erased".*`+o.bob.PubKey().String(), log)
	require.Regexp(o, `"user.offboarded".*`+o.bob.PubKey().String(), log)
}

// provision makes the subject a SCIM user.
func (co *company) provision(subject string, active bool) {
	require.NoError(co, co.call(co.owner, http.MethodPost, "/scim/v2/Users", oidctest.Claims{
		"schemas":  []string{"urn:ietf:params:scim:schemas:core:2.0:User"},
		"userName": subject, "externalId": subject, "active": active,
	}, new(any)))
}

func liftsNoBan(co *company) {
	exported := co.signIn("bob")
	co.provision("bob", true)
	_, err := co.as(co.owner).Publish(co.Context(), sdk.Ban(exported.PubKey(), 0, ""))
	require.NoError(co, err)
	co.erase(exported.PubKey())
	co.provision("bob", true) // the provider finds that its user is missing

	_, err = co.trySession("bob")
	require.ErrorContains(co, err, "banned")
	_, err = co.link(co.key("fresh"), "bob")
	require.Error(co, err)
	require.ErrorContains(co, co.enter(exported), "banned")

	in := api.ReinstateRequest{CommunityRef: api.CommunityRef{Host: co.host}, Person: "bob"}
	_, err = api.ReinstateMember.Call(co.Context(), co.c.Operator(co), in)
	require.NoError(co, err)
	require.NoError(co, co.enter(co.signIn("bob")), "the operator can let the person back")
}

func liftsNoDeactivation(co *company) {
	key := co.signIn("bob").PubKey()
	co.provision("bob", false)
	co.erase(key)
	_, err := co.as(co.owner).Publish(co.Context(), sdk.Unban(key, ""))
	require.ErrorContains(co, err, "deactivated")
	_, err = co.trySession("bob")
	require.ErrorContains(co, err, "deactivated")
}

func refusesErasureUnderHold(co *company) {
	bob := co.session("bob", "")
	co.c.Set(co, co.host, api.Settings{LegalHold: new(true)})
	require.ErrorContains(co, co.startErasure(bob.PubKey()), "legal hold")
	require.ErrorContains(co, errOf(api.GetErasure.Call(co.Context(), co.operator(), co.personQuery(bob.PubKey()))),
		"legal hold")
	require.ErrorContains(co, errOf(api.DeleteAccount.Call(co.Context(), bob, api.Empty{})), "keeps its records")
	require.NoError(co, co.read(bob.Client))
}

func refusesToEraseRelay(co *company) {
	co.c.Settle(co, co.host)
	require.ErrorContains(co, co.startErasure(nostrtest.PubKey(e2e.RelayKey)), "relay's own key")
}

func continuesErasureAfterCrash(co *company) {
	bob := co.session("bob", "")
	_, err := bob.Publish(co.Context(), note("secret"))
	require.NoError(co, err)
	// The sweep fails on this event, so that the crash comes before any deletion.
	const setBody = `UPDATE ingest.events SET body = %s WHERE community_id = @community AND kind = 1`
	co.count(strings.Replace(setBody, "%s", `'x' || body`, 1))
	co.c.Kill(co, "media-1")
	require.NoError(co, co.startErasure(bob.PubKey()))
	require.Subset(co, co.erasure(bob.PubKey()).Pending, []string{"ingest", "media"})
	hidden, err := co.as(co.owner).HTTP().Query(co.Context(), nostr.Filter{Kinds: []nostr.Kind{nostr.KindText}})
	require.NoError(co, err)
	require.Empty(co, hidden)

	co.c.Kill(co, "ingest-1")
	co.count(strings.Replace(setBody, "%s", `substr(body, 2)`, 1))
	co.c.Restart(co, "ingest-1")
	co.c.Restart(co, "media-1")
	co.awaitErasure(bob.PubKey())
	e2e.DialWithRetry(co, co.c.Gateway(0), "visitor").Close() // the next case needs the gateway to have found ingest
}

func deletesOwnAccount(co *company) {
	co.c.AllowVanishing(co, co.host)
	bob := co.session("bob", "")
	co.c.PutMember(co, co.host, user(co.T, "ada"))
	for _, person := range []*sdk.Client{bob.Client, co.as(co.key("ada"))} {
		_, err := person.Publish(co.Context(), note("secret"))
		require.NoError(co, err)
		require.NoError(co, errOf(api.DeleteAccount.Call(co.Context(), person, api.Empty{})))
		require.Error(co, co.read(person))
		co.awaitErasure(person.PubKey())
	}
	_, err := co.trySession("bob")
	require.ErrorContains(co, err, "banned")
	require.Error(co, co.enter(co.key("ada")))

	_, err = co.as(co.owner).Publish(co.Context(), sdk.Unban(bob.PubKey(), ""))
	require.NoError(co, err)
	require.Zero(co, co.count(`SELECT FROM ingest.community_members WHERE community_id = @community AND role = 'member'`),
		"lifting the ban must not make an erased key a member again")
}

func guardsReplacedKeys(co *company) {
	co.c.AllowVanishing(co, co.host)
	co.c.PutMember(co, co.host, user(co.T, "ada"))
	ownKey := co.key("ada's next")
	co.replaceKey(co.key("ada").PubKey(), ownKey)
	co.replaceKey(co.session("bob", "").PubKey(), nil)
	exportedKey := co.signIn("bob")
	bob := co.session("bob", "")
	for _, stolen := range []*nostr.SecretKey{ownKey, exportedKey} {
		var session api.Token
		require.NoError(co, co.call(stolen, http.MethodPost, "/api/session", api.SessionRequest{Name: "thief"}, &session))
		for _, thief := range []*sdk.Client{co.as(stolen), co.with(stolen.PubKey(), session.Secret)} {
			require.ErrorContains(co, errOf(api.DeleteAccount.Call(co.Context(), thief, api.Empty{})), "earlier keys")
		}
	}
	require.NoError(co, errOf(api.DeleteAccount.Call(co.Context(), bob, api.Empty{})), "the provider vouches for Bob")
}

func signsNoVanishRequest(co *company) {
	co.c.AllowVanishing(co, co.host)
	vanish := func(as *sdk.Client) error {
		request := &nostr.Event{Kind: nostr.KindVanish, Tags: nostr.Tags{{"relay", "ALL_RELAYS"}}}
		return errOf(as.Publish(co.Context(), request))
	}
	require.ErrorContains(co, vanish(co.session("bob", "").Client), "does not sign")
	require.NoError(co, vanish(co.as(co.signIn("bob"))))
}

func bansNoThrowawayKey(co *company) {
	co.c.SetAccess(co, co.host, api.AccessOpen)
	visitor := co.as(co.key("visitor"))
	_, err := visitor.Publish(co.Context(), note("secret"))
	require.NoError(co, err)
	require.NoError(co, errOf(api.DeleteAccount.Call(co.Context(), visitor, api.Empty{})))
	co.awaitErasure(visitor.PubKey())
	require.Zero(co, co.count(`SELECT FROM ingest.banned_pubkeys WHERE community_id = @community
		UNION ALL SELECT FROM ingest.moderation_actions WHERE community_id = @community`))
}

// Media would fail such a purge, and log the failure, for as long as the hold lasts.
func postponesPurgeUnderHold(co *company) {
	const offered = `SELECT FROM commitlog.read('media', 0, '{}', NULL, true)
		WHERE type = 'purge' AND community = @community`
	co.c.Set(co, co.host, api.Settings{LegalHold: new(true)})
	co.c.Kill(co, "media-1")
	co.count(`INSERT INTO commitlog.purges (consumer, community_id, pubkey, until, last_seq)
		VALUES ('media', @community, sha256('bob'), 0, 0)`)
	underHold := co.count(offered)
	co.c.Set(co, co.host, api.Settings{LegalHold: new(false)})
	afterHold := co.count(offered)
	co.c.Restart(co, "media-1")
	require.Zero(co, underHold)
	require.EqualValues(co, 1, afterHold)
}

func guardsAccountDeletion(co *company) {
	deleteAs := func(person api.Client) error { return errOf(api.DeleteAccount.Call(co.Context(), person, api.Empty{})) }
	bob := co.session("bob", "")
	require.ErrorContains(co, deleteAs(co.as(co.owner)), "an owner cannot")
	require.ErrorContains(co, deleteAs(co.tokenOf(bob)), "token")
	requireRefusal(co.T, deleteAs(co.deviceOf(bob)), http.StatusForbidden, errcode.RecentSignInRequired)

	require.ErrorContains(co, deleteAs(bob), "keeps its records")
	co.c.AllowVanishing(co, co.host)
	co.count(`UPDATE ingest.credentials SET created_at = now() - interval '11 minutes' WHERE community_id = @community`)
	requireRefusal(co.T, deleteAs(bob), http.StatusForbidden, errcode.RecentSignInRequired)
	require.NoError(co, co.read(bob.Client))

	co.c.Set(co, co.host, api.Settings{ForbidVanishing: new(true)})
	co.erase(bob.PubKey()) // the setting does not bind the operator
}

func exportsManyPages(co *company) {
	const events = 40 // of 60 KiB each, which is more than a page
	owner := e2e.DialHost(co, co.c.Gateway(0), co.host, user(co.T, "owner"))
	for i := range events {
		owner.MustPublish(nostrtest.Content(strings.Repeat("x", 60<<10+i)))
	}
	exported := co.exportEvents(co.owner.PubKey())
	require.Len(co, exported, events)
	require.Len(co, slices.Compact(slices.Sorted(slices.Values(exported))), events)
}

func exportsNoExpiredEvent(co *company) {
	mustPost(co.T, co.as(co.owner), &nostr.Event{Kind: nostr.KindText, Content: "fleeting"})
	require.Len(co, co.exportEvents(co.owner.PubKey()), 1)
	co.count(`UPDATE ingest.events SET expires_at = created_at - 60 WHERE community_id = @community AND kind = 1`)
	require.Empty(co, co.exportEvents(co.owner.PubKey()))
}
