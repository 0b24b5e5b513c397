package e2e_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// gitRights has the permissions of a turn in a repository of its channel.
type gitRights struct{ fetch, push bool }

var (
	mayPush  = gitRights{fetch: true, push: true}
	mayFetch = gitRights{fetch: true}
)

func (w *workshop) edit(flags ...string) {
	options := []nostrtest.Option{nostrtest.Kind(nostr.KindEditMetadata), nostrtest.Channel("dev")}
	for _, flag := range flags {
		options = append(options, nostrtest.Tag(flag))
	}
	w.alice.MustPublish(options...)
}

// gitCases are the things that can happen while Bob's turn runs. Each has the turn's rights in a private channel, and
// in one that anyone may join. In a channel that has readers who cannot join it, the turn has none.
var gitCases = []struct {
	name              string
	change            func(w *workshop)
	private, joinable gitRights
}{
	{"asker is a member", func(*workshop) {}, mayPush, mayPush},
	{"asker is a guest of the channel", func(w *workshop) {
		w.publish(w.alice, sdk.AddMember("dev", w.bob.api.PubKey(), "guest"))
	}, gitRights{}, gitRights{}},
	{"asker is not in the channel", func(w *workshop) {
		w.publish(w.alice, sdk.RemoveMember("dev", w.bob.api.PubKey()))
	}, gitRights{}, mayFetch},
	{"asker is timed out", func(w *workshop) {
		until := strconv.FormatInt(time.Now().Add(time.Hour).Unix(), 10)
		w.alice.MustPublish(nostrtest.Kind(nostr.KindTimeout), pTag("bob"), nostrtest.Tag("expiration", until))
	}, mayFetch, mayFetch},
	{"asker is banned", func(w *workshop) {
		w.alice.MustPublish(nostrtest.Kind(nostr.KindBan), pTag("bob"))
	}, gitRights{}, gitRights{}},
	{"agent is a guest of the channel", func(w *workshop) {
		w.publish(w.alice, sdk.AddMember("dev", w.agent.PubKey, "guest"))
	}, gitRights{}, gitRights{}},
	{"a guest of the community reads", func(w *workshop) {
		w.cluster.SetRole(w.t, w.host, "carol", "guest")
		w.publish(w.alice, sdk.AddMember("general", nostrtest.PubKey("carol"), ""))
		w.publish(w.alice, sdk.AddMember("dev", nostrtest.PubKey("carol"), ""))
	}, mayPush, mayPush},
	{"readers cannot join any more", func(w *workshop) { w.edit("public", "closed") }, gitRights{}, gitRights{}},
}

// The rules for a repository on a Git host must be those for one in Apiary.
func TestAccessMatrix_GitHost(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t)
	for i, tt := range gitCases {
		for flag, want := range map[string]gitRights{"private": tt.private, "open": tt.joinable, "closed": {}} {
			t.Run(tt.name+"/"+flag, func(t *testing.T) {
				h := hosting{t, c, c.CreateCommunity(t, flag+strconv.Itoa(i)+".example", "alice")}
				c.PutMember(t, h.host, "bob")
				w := newWorkshop(h)
				w.edit(flag)
				turn := h.ask(w.bob, w.agent, "dev")
				require.Equal(t, flag == "closed", turn.Fingerprint == "")
				tt.change(w)
				c.Settle(t, h.host)
				turn.report("the relay checks the asker at each renewal")

				_, fetchErr := w.local.Run("", w.remote(turn.Token, "fetch", "main")...)
				_, pushErr := w.local.Run("", w.pushFix(turn)...)
				require.Equal(t, want, gitRights{fetchErr == nil, pushErr == nil}, "in Apiary")
				push := &api.RemotePush{Repository: "https://git.example/shop", Branch: turn.Branch, Commit: w.commit}
				require.Equal(t, want, gitRights{turn.mayUseRemote(nil), turn.mayUseRemote(push)}, "on a Git host")
			})
		}
	}
}

// mayUseRemote asks as a harness that ignores a withheld fingerprint would.
func (r runningTurn) mayUseRemote(push *api.RemotePush) bool {
	r.t.Helper()
	use := api.RemoteUse{Turn: r.ID, Fingerprint: r.Fingerprint + r.WithheldFingerprint, Push: push}
	_, err := api.UseRemote.Call(r.t.Context(), r.model, use)
	require.ErrorIs(r.t, err, sdk.ErrDenied, "the turn's own credential")
	if _, err = api.UseRemote.Call(r.t.Context(), r.runner, use); err != nil {
		require.ErrorIs(r.t, err, sdk.ErrDenied)
	}
	return err == nil
}
