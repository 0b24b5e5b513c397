package e2e_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func TestEarlierKeys(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Configure(allowLoopbackProviders))
	for name, run := range map[string]func(*company){
		"a move keeps both keys' conversations": keepsConversationsInMove,
		"a move keeps the integrations":         keepsIntegrationsInMove,
		"a move keeps the email notifications":  keepsEmailInMove,
		"a move loses no scheduled message":     losesNoSendInMove,
		"a move takes no self-held key's place": takesNoSelfHeldPlace,
		"a replacement keeps the key in escrow": keepsReplacedKey,
		"only the account reads a replaced key": hidesReplacedKeyFromModerators,
		"an erasure announces the workflows":    announcesErasedWorkflows,
	} {
		t.Run(name, func(t *testing.T) { run(newCompany(t, c)) })
	}
}

func (co *company) mustMove(key *nostr.SecretKey, subject string) {
	co.Helper()
	co.provider.SetAccount(subject, oidctest.Claims{"auth_time": time.Now().Unix()})
	require.NoError(co, errOf(co.signInWith(key, moveAccount, subject)))
}

func (co *company) mustPublish(by *sdk.Client, ev *nostr.Event) sdk.Receipt {
	co.Helper()
	receipt, err := by.Publish(co.Context(), ev)
	require.NoError(co, err)
	return receipt
}

// tellOwner sends the owner a direct message, and returns the conversation.
func (co *company) tellOwner(by *sdk.Client, text string) string {
	co.Helper()
	conversation := co.mustPublish(by, sdk.OpenDM(co.owner.PubKey())).Channel
	co.mustPublish(by, sdk.NewMessage(conversation, text))
	return conversation
}

func (co *company) createChannel(by *sdk.Client, h string) {
	co.Helper()
	co.mustPublish(by, &nostr.Event{Kind: nostr.KindCreateChannel, Tags: nostr.Tags{{"h", h}, {"name", h}, {"private"}}})
}

// requireErasesBoth checks that an export and an erasure of either key cover both, and erases them.
func (co *company) requireErasesBoth(current, earlier nostr.PubKey) {
	co.Helper()
	for _, key := range []nostr.PubKey{current, earlier} {
		account, err := api.ExportAccount.Call(co.Context(), co.operator(), co.personQuery(key))
		require.NoError(co, err)
		require.Equal(co, []nostr.PubKey{current, earlier}, account.Keys)
	}
	co.erase(current)
	require.Empty(co, co.exportEvents(earlier))
	require.Zero(co, co.count(`SELECT FROM ingest.people WHERE community_id = @community AND escrowed_key IS NOT NULL`))
	require.Zero(co, co.count(`SELECT FROM ingest.community_members
		WHERE community_id = @community AND encode(pubkey, 'hex') = '`+earlier.String()+`'`))
}

func losesNoSendInMove(co *company) {
	first := co.unlinkedMember("ada")
	second := co.session("ada", "").Client
	s := &scheduler{company: co, channel: co.tellOwner(second, "hello"), delay: 3600}
	id := s.schedule(second, "later")
	co.provider.SetAccount("ada", oidctest.Claims{"auth_time": time.Now().Unix()})
	require.ErrorContains(co, errOf(co.signInWith(first, moveAccount, "ada")), "scheduled messages")
	require.NoError(co, s.instruct(second, id, 2, ""))
	co.mustMove(first, "ada")
}

func keepsConversationsInMove(co *company) {
	first := co.unlinkedMember("ada")
	second := co.session("ada", "")
	conversations := map[string]string{}
	for text, by := range map[string]*sdk.Client{"first": co.as(first), "second": second.Client} {
		conversations[text] = co.tellOwner(by, text)
	}
	co.mustMove(first, "ada")
	require.EqualValues(co, 1, co.count(`SELECT FROM commitlog.journal
WHERE community_id = @community AND act ->> 'kind' = 'merge'`), "a restore must know both keys")

	channels, err := co.as(first).Channels(co.Context())
	require.NoError(co, err)
	require.Len(co, channels, 2)
	for text, h := range conversations {
		co.mustPublish(co.as(co.owner), sdk.NewMessage(h, "reply"))
		page, err := co.as(first).History(co.Context(), h, sdk.Page{Limit: 10})
		require.NoError(co, err, text)
		var texts []string
		for _, m := range page.Messages {
			texts = append(texts, m.Text)
		}
		require.Subset(co, texts, []string{text, "reply"})
	}
	require.Error(co, co.read(second.Client))
	co.requireErasesBoth(first.PubKey(), second.PubKey())
}

func keepsIntegrationsInMove(co *company) {
	ctx := co.Context()
	first := co.unlinkedMember("ada")
	second := co.session("ada", "")
	co.createChannel(second.Client, "ops")
	hook, err := api.CreateWebhook.Call(ctx, second, api.WebhookRequest{Channel: "ops", Name: "Alerts"})
	require.NoError(co, err)
	flow, err := second.ApplyWorkflow(ctx, "ops", hookedWorkflow, sdk.ApplyOptions{})
	require.NoError(co, err)
	untouched, err := second.ApplyWorkflow(ctx, "ops",
		"{name: Other, trigger: {on: manual}, steps: [{id: a, action: delay, duration: 1}]}", sdk.ApplyOptions{})
	require.NoError(co, err)
	token := co.tokenOf(second)
	agent := co.agentOf(second, "helper")
	require.NoError(co, co.read(agent))
	co.mustMove(first, "ada")

	post := func(path, body string) int {
		header := http.Header{"Content-Type": {"application/json"}}
		status, _ := e2e.HTTP(co, http.MethodPost, co.c.Gateway(0), co.host, path, header, body)
		return status
	}
	trigger := "/hooks/" + flow.ID.String() + "?secret=" + flow.WebhookSecret
	require.Equal(co, http.StatusOK, post("/webhooks/"+hook.ID.String()+"/"+hook.Secret, `{"text":"disk full"}`))
	require.Equal(co, http.StatusAccepted, post(trigger, `{"version":"1"}`))
	require.NoError(co, co.read(token))
	require.NoError(co, co.read(agent))

	_, err = co.as(first).ApplyWorkflow(ctx, "ops", hookedWorkflow+"\n# changed", sdk.ApplyOptions{})
	require.NoError(co, err)
	require.Equal(co, http.StatusAccepted, post(trigger, `{"version":"2"}`), "a change keeps the secret")
	co.mustPublish(co.as(first), sdk.AddMember("ops", co.owner.PubKey(), "owner"))
	co.mustPublish(co.as(co.owner), sdk.AddMember("ops", first.PubKey(), "member"))
	require.NoError(co, co.as(first).DeleteWorkflow(ctx, untouched.ID))
	require.EqualValues(co, 1,
		co.count(`SELECT FROM workflow.live_events WHERE community_id = @community AND kind = 30620`))
}

func keepsEmailInMove(co *company) {
	ctx := co.Context()
	first := co.unlinkedMember("ada")
	second := co.session("ada", "")
	require.NoError(co, errOf(api.SetPreferences.Call(ctx, second, api.PreferencesChange{Keywords: &[]string{"outage"}})))
	// This relay has no mail server, with which it could verify an address.
	co.count(`INSERT INTO workflow.email_addresses (community_id, pubkey, address, token, made_by)
SELECT community_id, issuer, 'ada@example.com', 'token', id FROM ingest.credentials WHERE community_id = @community`)
	co.mustMove(first, "ada")

	account, err := api.GetNotifications.Call(ctx, co.as(first), api.Empty{})
	require.NoError(co, err)
	require.Equal(co, []string{"outage"}, account.Preferences.Keywords)
	require.Equal(co, "ada@example.com", account.Email.Address)
	require.True(co, account.Email.Subscribed)
}

// Signing in proves only a key in escrow. Otherwise, whoever steals an account would get a key's private channels.
func takesNoSelfHeldPlace(co *company) {
	first, second := co.unlinkedMember("ada"), co.key("second")
	co.mustLink(second, "ada")
	conversation := co.tellOwner(co.as(second), "second")
	co.mustMove(first, "ada")
	require.Error(co, errOf(co.as(first).Publish(co.Context(), sdk.NewMessage(conversation, "first"))))
	co.configure(func(*api.Provider) {})
	require.ErrorContains(co, co.enter(second), lapsedMessage, "saving the settings must not drop the ended lease")

	// Earlier releases recorded a move only in the audit log.
	co.awaitAudit("person.relinked")
	co.count(`UPDATE ingest.people SET moved_to = NULL, shelved_from = NULL WHERE community_id = @community`)
	co.count(`SELECT public.convert_00772(@community)`)
	co.requireErasesBoth(first.PubKey(), second.PubKey())
}

// saveNote saves a message with a note that only its saver's key decrypts.
func (co *company) saveNote(by *sdk.Client, note string) {
	co.Helper()
	conversation := co.mustPublish(by, sdk.OpenDM(co.owner.PubKey())).Channel
	message := co.mustPublish(by, sdk.NewMessage(conversation, note))
	require.NoError(co, errOf(by.Save(co.Context(), message.ID, note, time.Time{})))
}

func (co *company) recoverSaved(by *sdk.Client) int {
	co.Helper()
	ctx, cancel := context.WithTimeout(co.Context(), time.Minute) // the SDK retries an internal error until then
	defer cancel()
	copied, err := by.RecoverSaved(ctx)
	require.NoError(co, err)
	return copied
}

func keepsReplacedKey(co *company) {
	old := co.session("ada", "")
	co.saveNote(old.Client, "call back")
	co.replaceKey(old.PubKey(), nil)
	ben := co.session("ben", "")
	require.Zero(co, co.recoverSaved(ben.Client))
	co.erase(ben.PubKey()) // leaves only Ada's keys in escrow

	current := co.session("ada", "")
	require.Equal(co, 1, co.recoverSaved(current.Client))
	require.Zero(co, co.recoverSaved(current.Client))
	items, err := current.SavedItems(co.Context())
	require.NoError(co, err)
	require.Len(co, items, 1)
	require.Equal(co, "call back", items[0].Note)
	co.requireErasesBoth(current.PubKey(), old.PubKey())
}

func hidesReplacedKeyFromModerators(co *company) {
	old := co.session("ada", "")
	co.saveNote(old.Client, "call back")
	theirs := co.key("a moderator's")
	co.replaceKey(old.PubKey(), theirs)
	// The key has access without a sign-in, as it would if the provider had been removed before.
	co.count(`DELETE FROM ingest.leases WHERE community_id = @community`)
	require.Zero(co, co.recoverSaved(co.as(theirs)))
	co.mustLink(theirs, "ada")
	require.Equal(co, 1, co.recoverSaved(co.as(theirs)))
}

func announcesErasedWorkflows(co *company) {
	ada := co.session("ada", "")
	co.createChannel(ada.Client, "ops")
	co.mustPublish(ada.Client, sdk.AddMember("ops", co.owner.PubKey(), "admin"))
	require.NoError(co, errOf(ada.ApplyWorkflow(co.Context(), "ops", hookedWorkflow, sdk.ApplyOptions{})))
	co.erase(ada.PubKey())
	page, err := co.as(co.owner).History(co.Context(), "ops", sdk.Page{Limit: 10})
	require.NoError(co, err)
	require.Len(co, page.Messages, 1)
	require.Contains(co, page.Messages[0].Text, "1 workflow of this channel has been deleted")
}
