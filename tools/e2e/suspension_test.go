package e2e_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
)

// signOutEnds lists the assets that do not outlast a sign-out. A push device ends with the session that added it.
var signOutEnds = []string{
	"session", "approved device", "push device/session", "turn of Alice's agent", "held post of Alice's agent",
	"scheduled message", // the ban itself stops it
}

func (l *leaver) expireBan() {
	l.execSQL(`UPDATE ingest.banned_pubkeys SET expires_at = now() - interval '1 hour' WHERE community_id = @community`)
	l.cluster.Settle(l.t, l.host)
}

func TestBanWithAnEnd_SignsOutAndSuspendsTheRest(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := newOffboardingCluster(t)
	for name, end := range map[string]func(*leaver){"expired": (*leaver).expireBan, "lifted": (*leaver).unban} {
		t.Run(name, func(t *testing.T) {
			l := newLeaver(t, c)
			made := l.equip()
			l.publish(l.alice, sdk.Ban(l.key.PubKey(), time.Hour, ""))
			for name, works := range made {
				// A refresh gives the assistant only a token that is refused, and Lea cannot ask for her address.
				if kind, _, _ := strings.Cut(name, "/"); kind != "assistant" && kind != "email address" {
					require.False(t, works(), "%s works during the ban", name)
				}
			}

			end(l)
			l.co.session("lea", "after")
			for name, works := range made {
				kind, _, _ := strings.Cut(name, "/")
				if kind == "hosted agent" { // or the claim would wait for a prompt
					continue
				}
				ended := slices.Contains(signOutEnds, kind) || slices.Contains(signOutEnds, name)
				require.Equal(t, !ended, works(), name)
			}
		})
	}
}

func TestBanWithAnEnd_LeavesAStolenSessionRevocable(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	l := newLeaver(t, newOffboardingCluster(t))
	stolen := l.co.session("lea", "stolen")
	id := l.co.idOf(stolen)
	planted := l.co.tokenOf(stolen)
	plantedWebhook := assets["webhook"].make(l, stolen.Client)
	agent := l.create(teammate{api: l.session}, api.AgentSettings{Name: "Helper", Anyone: true}, "hr")

	l.publish(l.alice, sdk.Ban(l.key.PubKey(), time.Hour, ""))
	require.NoError(t, errOf(api.RevokeToken.Call(t.Context(), l.alice.api, api.TokenRef{ID: id})))
	l.unban()
	require.Error(t, l.co.read(planted))
	require.False(t, plantedWebhook())
	l.ask(l.alice, agent, "hr").finish("Lea's own agent works with its old token", 1)
	require.Contains(t, l.messagesOf("alice"), "its old token")
}

func TestBanWithAnEnd_RevokesOnceItHasNone(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	l := newLeaver(t, newOffboardingCluster(t))
	works := assets["API token"].make(l, l.signer)
	l.publish(l.alice, sdk.Ban(l.key.PubKey(), time.Hour, ""))
	l.publish(l.alice, sdk.Ban(l.key.PubKey(), 0, ""))
	l.unban()
	l.co.session("lea", "after")
	require.False(t, works())
}
