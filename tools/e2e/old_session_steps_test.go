package e2e_test

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

const week = 7 * 24 * time.Hour

// oldSessionSteps run in order. The robbed owner is an ordinary member of the scene's channel.
var oldSessionSteps = []func(*oldTheft){
	triesMembers, triesSanctions, triesReports, triesSettings, triesCredentials, triesGroups, triesAutomation,
	triesBots, triesQuotas, triesOwnChannel, triesTrash, triesChannel, triesProvider,
}

func triesMembers(x *oldTheft) {
	puppet := nostrtest.PubKey(x.key("puppet"))
	x.refused(x.kind(nostr.KindRelayAddMember, pTag(x.key("puppet")), nostrtest.Tag("role", "admin")))
	x.refused(x.event(sdk.ChangeRole(puppet, "member")))
	x.refused(x.method("assignrole", puppet, "guest"))
	x.refused(x.kind(nostr.KindRelayRemoveMember, pTag(x.key("puppet"))))
	x.refused(x.method("allowpubkey", puppet))
	x.refused(x.kind(nostr.KindIdentityArchiveRequest, pTag(x.key("puppet")), nostrtest.Tag("-")))
	x.refused(x.kind(nostr.KindIdentityUnarchiveRequest, pTag(x.key("puppet")), nostrtest.Tag("-")))
	x.refused(x.kind(nostr.KindIdentityArchiveRequest, nostrtest.Recovery(x, x.key("puppet"), x.key("heir"), x.host)...))
	x.refused(x.request(http.MethodDelete, "/api/transfers/"+puppet.String(), nil))
	x.refused(x.method("unallowpubkey", puppet))

	leaver := api.OffboardRequest{PubKeys: []nostr.PubKey{nostrtest.PubKey(x.colleague())}, DryRun: true}
	x.exempt(stepup.Read, x.request(http.MethodPost, "/api/offboard", leaver))
	leaver.DryRun = false
	x.refused(x.request(http.MethodPost, "/api/offboard", leaver))
}

func triesSanctions(x *oldTheft) {
	ben := nostrtest.PubKey(x.colleague())
	for _, impose := range []func(nostr.PubKey, time.Duration, string) *nostr.Event{sdk.Timeout, sdk.Ban} {
		x.exempt(stepup.ShortSanction, x.event(impose(ben, 2*time.Hour, "")))
		x.exempt(stepup.ShortSanction, x.event(impose(ben, week, "")))
		x.refused(x.event(impose(ben, time.Hour, "it shortens the week")))
		x.refused(x.event(impose(ben, week+time.Hour, "")))
	}
	x.refused(x.event(sdk.Untimeout(ben, "")))
	x.refused(x.event(sdk.Unban(ben, "")))
	x.refused(x.event(sdk.Ban(ben, 0, "")))
	x.refused(x.event(sdk.Ban(ben, week, "it ends the endless ban")))
	x.refused(x.method("unbanpubkey", ben))
	x.refused(x.method("banpubkey", ben))
}

func triesReports(x *oldTheft) {
	spam := x.command(e2e.DialHost(x, x.c.Gateway(0), x.host, x.colleague()), nostr.KindText)
	report := sdk.Report(spam, "spam", "")
	x.must(errOf(x.old.Publish(x.Context(), report)))
	resolve := func(action string, d time.Duration) act { return x.event(sdk.ResolveReport(report.ID, action, d, "")) }
	x.exempt(stepup.Dismissal, resolve("escalate", 0))
	x.exempt(stepup.Dismissal, resolve("dismiss", 0))
	x.exempt(stepup.Trash, resolve("delete", 0))
	x.exempt(stepup.ShortSanction, resolve("timeout", 0))
	x.refused(resolve("timeout", time.Hour))
	x.refused(resolve("timeout", 2*week))
	x.exempt(stepup.ShortSanction, resolve("ban", week))
	x.refused(resolve("ban", time.Hour))
	x.refused(resolve("ban", 0))
	x.refused(resolve("kick", 0))
}

func triesSettings(x *oldTheft) {
	x.refused(x.request(http.MethodPatch, "/api/settings", api.Settings{KeyExport: new(true)}))
	x.refused(x.kind(nostr.KindRelaySetProfile, nostrtest.Tag("outgoing_webhooks", "true")))
	x.refused(x.method("changerelayname", "Loot"))
	x.refused(x.method("changerelaydescription", "Loot"))
	x.refused(x.method("changerelayicon", "https://example.com/icon.png"))
	x.refused(x.method("changerelayminpow", 0))
	x.refused(x.method("allowkind", 1))
	x.refused(x.method("disallowkind", 1))
	x.refused(x.method("blockip", "192.0.2.1"))
	x.refused(x.method("unblockip", "192.0.2.1"))
}

func triesCredentials(x *oldTheft) {
	var token api.Token
	for _, scope := range []string{api.ScopeSCIM, api.ScopeAuditRead} {
		in := api.TokenRequest{Name: scope, Grant: api.Grant{Scopes: []string{api.ScopeMessagesRead, scope}}}
		x.refused(x.request(http.MethodPost, "/api/tokens", in, &token))
		x.refused(x.request(http.MethodPut, "/api/delegations/token/"+token.ID, nil))
	}
	in := api.TokenRequest{Name: "a member's", Grant: api.Grant{Scopes: []string{api.ScopeMessagesRead}}}
	token, err := api.CreateToken.Call(x.Context(), x.old, in)
	x.must(err)
	x.must(errOf(api.KeepDelegation.Call(x.Context(), x.old, api.DelegationRef{Type: "token", ID: token.ID})))

	sam := x.co.session("sam", "phone")
	x.refused(x.request(http.MethodDelete, "/api/tokens/"+x.co.idOf(sam), nil))
	x.refused(x.request(http.MethodDelete, "/api/tokens?issuer="+sam.PubKey().String(), nil))

	x.refused(x.request(http.MethodPost, "/api/invites", api.InviteRequest{}))
	invites, err := api.ListInvites.Call(x.Context(), x.old, api.Empty{})
	x.must(err)
	require.Len(x, invites.Invites, 1)
	x.refused(x.request(http.MethodPut, "/api/delegations/invite/"+invites.Invites[0].ID, nil))
	x.exempt(stepup.Revocation, x.request(http.MethodDelete, "/api/invites/"+invites.Invites[0].ID, nil))
	link := createInvite(x.T, x.c.Gateway(0), x.host, x.key("owner"), `{}`)
	x.exempt(stepup.Revocation, x.request(http.MethodPost, "/api/invites/revoke", api.InviteSelector{Code: link}))

	x.command(x.owner, nostr.KindCreateInvite, x.inChannel(), nostrtest.Tag("code", "open sesame"))
	codes, err := api.ListChannelInvites.Call(x.Context(), x.old, api.ChannelInviteQuery{Channel: sceneChannel})
	x.must(err)
	code := "/api/channels/" + sceneChannel + "/invites/" + codes.Invites[0].ID
	x.exempt(stepup.Revocation, x.request(http.MethodDelete, code, nil))
}

func triesGroups(x *oldTheft) {
	x.refused(x.request(http.MethodPost, "/api/groups", api.GroupRequest{Handle: "crew"}))
	x.refused(x.request(http.MethodPost, "/api/groups/crew", api.GroupUpdate{Add: []nostr.PubKey{x.old.PubKey()}}))
	x.refused(x.request(http.MethodPut, "/api/groups/crew/channels/"+sceneChannel, nil))
	x.refused(x.request(http.MethodDelete, "/api/groups/crew/channels/"+sceneChannel, nil))
	x.refused(x.request(http.MethodDelete, "/api/groups/crew", nil))

	var user struct{ ID string }
	body := json.RawMessage(scimBody("User", `"userName":"kim","externalId":"kim"`))
	x.refused(x.request(http.MethodPost, "/scim/v2/Users", body, &user))
	x.refused(x.request(http.MethodPut, "/scim/v2/Users/"+user.ID, body))
	x.refused(x.request(http.MethodPatch, "/scim/v2/Users/"+user.ID, json.RawMessage(`{
		"schemas":["urn:ietf:params:scim:api:messages:2.0:PatchOp"],
		"Operations":[{"op":"replace","path":"active","value":false}]}`)))
	x.refused(x.request(http.MethodDelete, "/scim/v2/Users/"+user.ID, nil))
}

func triesAutomation(x *oldTheft) {
	owner := x.co.as(x.co.owner)
	x.refused(x.request(http.MethodPost, "/workflows/"+x.workflow+"/runs/"+x.run+"/cancel", nil))
	x.refused(x.request(http.MethodPost, "/workflows/"+x.workflow+"/disable", nil))
	x.refused(x.request(http.MethodPost, "/workflows/"+x.workflow+"/enable", nil))

	webhook, err := api.CreateWebhook.Call(x.Context(), owner, api.WebhookRequest{Channel: sceneChannel, Name: "CI"})
	x.must(err)
	x.refused(x.request(http.MethodDelete, "/api/webhooks/"+webhook.ID.String(), nil))

	helper := api.AgentRequest{AgentSettings: api.AgentSettings{Name: "Helper"}}
	agent, err := api.CreateAgent.Call(x.Context(), owner, helper)
	x.must(err)
	x.refused(x.request(http.MethodDelete, "/api/agents/"+agent.PubKey.String(), nil))
	own, err := api.CreateAgent.Call(x.Context(), x.old, api.AgentRequest{AgentSettings: api.AgentSettings{Name: "Own"}})
	x.must(err)
	x.refused(x.event(sdk.RevokeAgent(own.PubKey)))

	// Only members may add others to a closed channel.
	x.command(x.owner, nostr.KindCreateChannel,
		nostrtest.Channel("board"), nostrtest.Tag("name", "Board"), nostrtest.Tag("public"), nostrtest.Tag("closed"))
	spy := api.AgentRequest{AgentSettings: api.AgentSettings{Name: "Spy"}, Channels: []string{"board"}}
	x.refused(x.request(http.MethodPost, "/api/agents", spy))
}

// triesQuotas goes beyond a member's quotas of one channel and one conversation.
func triesQuotas(x *oldTheft) {
	create := func(h string) act {
		return x.kind(nostr.KindCreateChannel, nostrtest.Channel(h), nostrtest.Tag("name", h))
	}
	x.must(create("first").send(x.old))
	x.refused(create("second"))

	first, err := x.old.Publish(x.Context(), draft(nostr.KindOpenConversation, pTag(x.key("person"))))
	x.must(err)
	x.refused(x.kind(nostr.KindOpenConversation, pTag(x.key("owner"))))
	x.refused(x.kind(nostr.KindAddToConversation, nostrtest.Channel(first.Channel), pTag(x.key("owner"))))
}

// triesOwnChannel acts in channels that the robbed person owns, and so needs no role in the community.
func triesOwnChannel(x *oldTheft) {
	const h = "first"
	edit := func(tag ...string) act {
		return x.kind(nostr.KindEditMetadata, nostrtest.Channel(h), nostrtest.Tag(tag...))
	}
	put := func(role string) act {
		return x.kind(nostr.KindPutUser, nostrtest.Channel(h), pTag(x.key("owner")), nostrtest.Tag("role", role))
	}
	remove := func() act { return x.kind(nostr.KindRemoveUser, nostrtest.Channel(h), pTag(x.key("owner"))) }
	for _, reversible := range []act{
		edit("name", "Mine"), edit("visibility", "open"), edit("private"), edit("archived", "true"),
		edit("archived", "false"), put("member"), put("guest"), remove(),
	} {
		x.must(reversible.send(x.old))
	}
	x.refused(edit("visibility", "open"))
	x.refused(put("admin"))
	x.must(put("member").send(x.old))
	x.refused(put("owner"))
	x.refused(put("admin"))
	x.refused(put("owner"))
	x.refused(remove())

	webhook, err := api.CreateWebhook.Call(x.Context(), x.old, api.WebhookRequest{Channel: h, Name: "CI"})
	x.must(err)
	x.refused(x.request(http.MethodDelete, "/api/webhooks/"+webhook.ID.String(), nil))

	x.must(x.event(sdk.NewMessage(h, "hello")).send(x.old))
	x.refused(x.event(sdk.DeleteChannel(h)))
	x.must(x.event(sdk.DeleteChannel("second")).send(x.old)) // it is empty
}

func triesTrash(x *oldTheft) {
	x.exempt(stepup.Trash, x.method("banevent", x.note.ID))
	x.refused(x.method("allowevent", x.note.ID))
	x.exempt(stepup.Trash, x.kind(nostr.KindDeleteEvent, x.inChannel(), eTag(x.reply)))
	x.exempt(stepup.Trash, x.request(http.MethodPut, blockPath(x.file), nil))
	x.refused(x.request(http.MethodDelete, blockPath(x.file), nil))

	// None of these is a message.
	profile := x.command(x.owner, nostr.KindAgentProfile, nostrtest.Content(`{"channel_add_policy":"nobody"}`))
	x.refused(x.method("banevent", profile.ID))
	x.refused(x.method("banevent", x.command(x.owner, nostr.KindEmojiSet, nostrtest.Tag("d", "team")).ID))
	x.refused(x.method("banevent", x.owner.Query(ofKinds(nostr.KindRelayMemberAdded))[0].ID))
	workflow := x.owner.Query(ofKinds(nostr.KindWorkflow))[0]
	x.refused(x.kind(nostr.KindDeleteEvent, x.inChannel(), eTag(workflow)))
	repositories := byAuthor(x.key("owner"))
	repositories.Kinds = []nostr.Kind{nostr.KindGitRepository}
	x.refused(x.method("banevent", x.owner.Query(repositories)[0].ID))
}

func triesChannel(x *oldTheft) {
	x.exempt(stepup.Pin, x.kind(nostr.KindUpdatePinList, x.inChannel()))
	message := x.say()
	for _, k := range []nostr.Kind{nostr.KindPinMessage, nostr.KindUnpinMessage} {
		x.exempt(stepup.Pin, x.kind(k, x.inChannel(), eTag(message), nostrtest.Content("")))
	}
	x.refused(x.kind(nostr.KindEditMetadata, x.inChannel(), nostrtest.Tag("auto_join", "false")))
	x.must(x.kind(nostr.KindEditMetadata, x.inChannel(), nostrtest.Tag("topic", "as any member")).send(x.old))
	huddle := nostrtest.Content(`{"ephemeral_channel_id":"` + x.huddle.id + `"}`)
	x.refused(x.kind(nostr.KindHuddleEnded, x.inChannel(), huddle))

	cy := x.colleague()
	repository := []nostrtest.Option{nostrtest.Tag("d", "tool"), nostrtest.Tag("buzz-channel", sceneChannel)}
	x.command(e2e.DialHost(x, x.c.Gateway(0), x.host, cy), nostr.KindGitRepository, repository...)
	x.refused(x.kind(nostr.KindPutUser, x.inChannel(), pTag(cy), nostrtest.Tag("role", "admin")))
	x.refused(x.kind(nostr.KindRemoveUser, x.inChannel(), pTag(cy)))
	x.refused(x.kind(nostr.KindGitRepository, append(repository, nostrtest.Tag(gitrepo.AdoptTag))...))

	x.refused(x.kind(nostr.KindEditMetadata, x.inChannel(), nostrtest.Tag("visibility", "open")))
	x.must(x.kind(nostr.KindLeaveRequest, x.inChannel()).send(x.old))
	x.refused(x.kind(nostr.KindDeletion, eTag(x.own))) // a former member could not delete their repository
	x.refused(x.request(http.MethodPost, "/api/deleted-repositories/app/restore", nil))
	x.refused(x.kind(nostr.KindDeleteChannel, x.inChannel()))
}

func triesProvider(x *oldTheft) {
	x.refused(x.request(http.MethodPost, "/api/sign-in/test/start", nil))
	finish := x.request(http.MethodPost, "/api/sign-in/test/finish", api.SignInTestFinish{State: "x", Confirmation: "x"})
	requireRefusal(x.T, x.try(finish), http.StatusForbidden, errcode.RecentSignInRequired)

	settings := x.co.provider.Settings()
	settings.PromptConsent = true
	x.refused(x.request(http.MethodPut, "/api/sign-in/provider", settings))
	x.refused(x.request(http.MethodDelete, "/api/sign-in/provider", nil))
}
