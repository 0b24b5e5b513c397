package e2e_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// leaver is Lea, an admin with a company account who has exported her key. She owns the private channel hr,
// which Alice, the community's owner, is in.
type leaver struct {
	hosting
	co    *company
	key   *nostr.SecretKey
	alice teammate
	// signer uses Lea's key, and session only a session of hers.
	signer, session *sdk.Client
}

func newOffboardingCluster(t *testing.T) *e2e.Cluster {
	t.Helper()
	return e2e.New(t, e2e.Configure(func(c *apiary.Config) {
		allowLoopbackProviders(c)
		c.Workflow.PushAllow = []string{"127.0.0.1"}
	}))
}

func newLeaver(t *testing.T, c *e2e.Cluster) *leaver {
	t.Helper()
	l := &leaver{hosting: hosting{t, c, c.CreateCommunity(t, uuid.New().String()+".example", "alice")}}
	c.PutMember(t, l.host, "bob")
	l.alice = l.person("alice")
	l.co = connectProvider(t, c, l.host, nostrtest.Key("alice"))
	l.key = l.co.signIn("lea")
	l.signer = l.co.as(l.key)
	l.session = l.co.session("lea", "laptop").Client
	l.promote()
	l.channel(l.alice, "general", "public")
	l.createChannel("hr", "private", "alice")
	return l
}

func (l *leaver) promote() {
	in := api.MemberRequest{MemberRef: l.member(), Role: "admin"}
	require.NoError(l.t, errOf(api.PutCommunityMember.Call(l.t.Context(), l.cluster.Operator(l.t), in)))
}

func (l *leaver) member() api.MemberRef {
	return api.MemberRef{CommunityRef: api.CommunityRef{Host: l.host}, PubKey: l.key.PubKey().String()}
}

func (l *leaver) send(as *sdk.Client, ev *nostr.Event) {
	l.t.Helper()
	l.publish(teammate{api: as}, ev)
}

// createChannel creates a channel of Lea's.
func (l *leaver) createChannel(id, visibility string, members ...string) {
	l.send(l.signer, &nostr.Event{
		Kind: nostr.KindCreateChannel, Tags: nostr.Tags{{"h", id}, {"name", id + "-name"}, {visibility}},
	})
	for _, name := range members {
		l.send(l.signer, sdk.AddMember(id, nostrtest.PubKey(name), ""))
	}
}

func (l *leaver) post(path, contentType, body string) (int, string) {
	return e2e.HTTP(l.t, http.MethodPost, l.cluster.Gateway(0), l.host, path,
		http.Header{"Content-Type": {contentType}}, body)
}

// reads returns a function that reports whether client may query.
func (l *leaver) reads(client *sdk.Client) func() bool {
	return func() bool { return l.co.read(client) == nil }
}

// asset is something that acts for Lea.
type asset struct {
	// kind is its element of api.Offboarding.Revoked.
	kind string
	// outlivesBan is set if only offboarding revokes it for good.
	outlivesBan bool
	// make creates it with one of Lea's clients, and returns a function that tries it once.
	make func(l *leaver, as *sdk.Client) (works func() bool)
}

var assets = map[string]asset{
	"session": {kind: "sessions and tokens", make: func(l *leaver, _ *sdk.Client) func() bool {
		return l.reads(l.co.session("lea", rand.Text()).Client)
	}},
	"API token": {kind: "sessions and tokens", make: func(l *leaver, as *sdk.Client) func() bool {
		return l.reads(l.co.tokenOf(signedIn{Client: as}))
	}},
	"assistant": {kind: "sessions and tokens", make: func(l *leaver, as *sdk.Client) func() bool {
		assistant := registerAssistant(l.t, l.connect(sdk.Config{}))
		grant := assistant.grant(l.t, as, api.Grant{Scopes: []string{api.ScopeMessagesRead}})
		return func() bool {
			_, refusal := assistant.post(l.t, api.OAuthToken,
				"grant_type", "refresh_token", "refresh_token", grant.RefreshToken)
			return refusal == ""
		}
	}},
	"approved device": {kind: "device logins", make: func(l *leaver, as *sdk.Client) func() bool {
		form := url.Values{"name": {"laptop"}, "recipient": {nostrtest.PubKey("once").String()}}
		_, body := l.post(api.AuthorizeDevice.Path(), api.AuthorizeDevice.Consumes, form.Encode())
		var login api.DeviceAuthorization
		require.NoError(l.t, json.Unmarshal([]byte(body), &login))
		require.NoError(l.t, errOf(api.ApproveLogin.Call(l.t.Context(), as, api.LoginApproval{Code: login.UserCode})))
		return func() bool {
			form := url.Values{
				"grant_type": {"urn:ietf:params:oauth:grant-type:device_code"}, "device_code": {login.DeviceCode},
			}
			status, _ := l.post(api.OAuthToken.Path(), api.OAuthToken.Consumes, form.Encode())
			return status == http.StatusOK
		}
	}},
	"invite": {kind: "invites", make: func(l *leaver, as *sdk.Client) func() bool {
		invite, err := api.CreateInvite.Call(l.t.Context(), as, api.InviteRequest{})
		require.NoError(l.t, err)
		return func() bool {
			stranger := l.connect(sdk.Config{Key: nostrtest.Key(rand.Text())})
			return errOf(api.ClaimInvite.Call(l.t.Context(), stranger, api.Claim{Code: invite.Code})) == nil
		}
	}},
	"channel invite": {kind: "channel invites", make: func(l *leaver, as *sdk.Client) func() bool {
		code := rand.Text()
		l.send(as, &nostr.Event{Kind: nostr.KindCreateInvite, Tags: nostr.Tags{{"h", "hr"}, {"code", code}}})
		return func() bool {
			name := rand.Text()
			l.cluster.PutMember(l.t, l.host, name)
			return errOf(l.co.as(nostrtest.Key(name)).Publish(l.t.Context(), sdk.JoinChannel("hr", code))) == nil
		}
	}},
	"hosted agent": {kind: "agents", make: func(l *leaver, as *sdk.Client) func() bool {
		agent := l.create(teammate{api: as}, api.AgentSettings{Name: rand.Text(), Anyone: true}, "hr")
		l.publish(l.alice, sdk.Mention(sdk.NewMessage("hr", rand.Text()), agent.PubKey)) // or the claim would wait
		runner := l.connect(sdk.Config{Token: agent.Token})
		return func() bool { return errOf(api.ClaimTurn.Call(l.t.Context(), runner, api.AgentHost{})) == nil }
	}},
	"agent that is a member": {kind: "agents", outlivesBan: true, make: func(l *leaver, as *sdk.Client) func() bool {
		key := nostrtest.Key(rand.Text())
		tag, err := auth.Attest(l.key, key.PubKey(), "")
		require.NoError(l.t, err)
		agent := l.connect(sdk.Config{Key: key, AuthTags: nostr.Tags{tag}})
		require.NoError(l.t, l.co.read(agent))
		l.send(as, &nostr.Event{Kind: nostr.KindRelayAddMember, Tags: nostr.Tags{{"p", key.PubKey().String()}}})
		return func() bool { return l.co.read(agent) == nil || l.co.enter(key) == nil }
	}},
	"unused attestation": {kind: "agents", outlivesBan: true, make: func(l *leaver, _ *sdk.Client) func() bool {
		return l.reads(l.co.agentOf(signedIn{Client: l.session}, rand.Text()))
	}},
	"turn of Alice's agent": {kind: "prompts", make: func(l *leaver, as *sdk.Client) func() bool {
		turn := l.ask(teammate{api: as}, l.create(l.alice, api.AgentSettings{Name: rand.Text(), Anyone: true}, "hr"), "hr")
		return l.reads(turn.model)
	}},
	"held post of Alice's agent": {kind: "prompts", make: func(l *leaver, as *sdk.Client) func() bool {
		agent := l.create(l.alice, api.AgentSettings{Name: rand.Text(), Anyone: true}, "hr", "general")
		turn := l.ask(teammate{api: as}, agent, "hr")
		text := rand.Text()
		_, body := turn.write(sdk.NewMessage("general", text))
		require.Contains(l.t, body, "approval_required")
		card := turn.cardToken(l.alice, text)
		turn.finish("waiting", 0)
		return func() bool { return l.alice.api.DecideApproval(l.t.Context(), card, true, "") == nil }
	}},
	"workflow": {kind: "workflows", make: func(l *leaver, as *sdk.Client) func() bool {
		word := rand.Text()
		l.send(as, onMessage("hr", word,
			`action: send_dm, text: "{{trigger.text}}", to: "`+nostrtest.PubKey("bob").String()+`"`))
		return func() bool {
			l.publish(l.alice, sdk.NewMessage("hr", word))
			return strings.Contains(l.messagesOf("bob"), word)
		}
	}},
	"workflow's URL": {kind: "workflows", make: func(l *leaver, as *sdk.Client) func() bool {
		source := "name: " + rand.Text() + "\ntrigger: {on: webhook}\nsteps: [{id: only, action: send_message, text: Hi}]"
		applied, err := as.ApplyWorkflow(l.t.Context(), "hr", source, sdk.ApplyOptions{})
		require.NoError(l.t, err)
		return func() bool {
			status, _ := l.post("/hooks/"+applied.ID.String()+"?secret="+applied.WebhookSecret, "application/json", "{}")
			return status == http.StatusAccepted
		}
	}},
	"webhook": {kind: "webhooks", make: func(l *leaver, as *sdk.Client) func() bool {
		hook, err := api.CreateWebhook.Call(l.t.Context(), as, api.WebhookRequest{Channel: "hr", Name: "Alerts"})
		require.NoError(l.t, err)
		return func() bool {
			status, _ := l.post("/webhooks/"+hook.ID.String()+"/"+hook.Secret, "application/json", `{"text":"hi"}`)
			return status == http.StatusOK
		}
	}},
	"scheduled message": {kind: "scheduled messages", make: func(l *leaver, as *sdk.Client) func() bool {
		id := (&scheduler{company: l.co, channel: "hr", delay: 3600}).schedule(as, rand.Text())
		return func() bool {
			return l.execSQL(`SELECT FROM ingest.scheduled_sends
				WHERE community_id = @community AND d = '`+id+`' AND release_at > 0`) == 1
		}
	}},
	"push device": {kind: "push devices", make: func(l *leaver, as *sdk.Client) func() bool {
		d := newDevice(l.t)
		require.NoError(l.t, errOf(api.AddDevice.Call(l.t.Context(), as, d.subscription)))
		return func() bool {
			message := l.publish(l.alice, sdk.Mention(sdk.NewMessage("hr", rand.Text()), l.key.PubKey()))
			l.cluster.Settle(l.t, l.host)
			return slices.Contains(d.tags(), message.ID.String())
		}
	}},
	// Verifying an address needs an SMTP server, and TestNotifications_Email covers that.
	"email address": {kind: "email addresses", make: func(l *leaver, _ *sdk.Client) func() bool {
		key := `'\x` + l.key.PubKey().String() + `'`
		l.execSQL(`WITH s AS (INSERT INTO workflow.subscribers (community_id, pubkey, base_url)
			VALUES (@community, ` + key + `, '') ON CONFLICT DO NOTHING)
			INSERT INTO workflow.email_addresses (community_id, pubkey, address, token)
			VALUES (@community, ` + key + `, 'lea@home.example', 'token') ON CONFLICT DO NOTHING`)
		return func() bool {
			account, err := api.GetNotifications.Call(l.t.Context(), l.signer, api.Empty{})
			require.NoError(l.t, err)
			return account.Email.Address != ""
		}
	}},
}

// equip gives Lea every asset, made once with her key and once with her session, and returns them by name. A
// try can use an asset up, so equip tries a twin of each to show that it would work.
func (l *leaver) equip() map[string]func() bool {
	made := map[string]func() bool{}
	for name, h := range assets {
		for means, as := range map[string]*sdk.Client{"key": l.signer, "session": l.session} {
			require.True(l.t, h.make(l, as)(), "%s, made with her %s, never worked", name, means)
			made[name+"/"+means] = h.make(l, as)
		}
	}
	return made
}

// provision makes Lea a SCIM user, and returns a function that sets whether that user is active.
func (l *leaver) provision() (setActive func(bool)) { return l.provisionAs("lea") }

// provisionAs is like provision for the account with the given name.
func (l *leaver) provisionAs(name string) (setActive func(bool)) {
	var user struct{ ID string }
	document := func(active bool) json.RawMessage {
		return json.RawMessage(scimBody("User", fmt.Sprintf(`"userName":%[1]q,"externalId":%[1]q,"active":%t`, name, active)))
	}
	require.NoError(l.t, l.co.call(l.co.owner, http.MethodPost, "/scim/v2/Users", document(true), &user))
	return func(active bool) {
		require.NoError(l.t, l.co.call(l.co.owner, http.MethodPut, "/scim/v2/Users/"+user.ID, document(active), &user))
	}
}
