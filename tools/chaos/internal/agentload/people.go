package agentload

import (
	"context"
	"errors"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// takeHarnessWithTwoKeys has Mal prompt a harness of two slots himself, and with a key that he has attested
// as his agent. Alice must still get an answer.
func (w *world) takeHarnessWithTwoKeys(ctx context.Context, t *tally) (err error) {
	crowded := &place{name: "crowded"}
	if err := w.addChannel(ctx, crowded, false, nil); err != nil {
		return err
	}
	mal := w.config()
	mal.Key = sim.NewKey()
	bot := w.config()
	bot.Key = sim.NewKey()
	attestation, err := auth.Attest(mal.Key, bot.PubKey(), "")
	if err != nil {
		return err
	}
	bot.AuthTags = nostr.Tags{attestation}
	if err := w.Server.Command(ctx, "community", "member-add", "localhost", mal.PubKey().String()); err != nil {
		return err
	}
	h, err := w.startHarness(ctx, "Double", []string{crowded.id}, nil,
		[]string{"--max-turns", "2", "--", "shellagent", "sh"})
	if err != nil {
		return err
	}
	defer h.close(&err)
	ask := func(script string) *nostr.Event {
		return sdk.Mention(sdk.NewMessage(crowded.id, script), h.agent.PubKey)
	}
	prompt := ask("echo answered")
	err = errors.Join(publish(ctx, w.connect(mal), ask("sleep 600")), publish(ctx, w.connect(bot), ask("sleep 600")),
		publish(ctx, w.alice, prompt))
	if err != nil {
		return err
	}
	var working []api.TurnStatus
	err = await(ctx, "an answer for Alice", func() (bool, error) {
		list, listErr := api.ListTurns.Call(ctx, w.alice, api.TurnQuery{Channel: crowded.id})
		queued := len(list.Turns)
		working = slices.DeleteFunc(list.Turns, func(turn api.TurnStatus) bool {
			return turn.State != api.TurnWorking || turn.Asker == w.alice.PubKey()
		})
		replies, err := w.alice.Query(ctx, sdk.Tagged('e', []string{prompt.ID.String()}, nostr.KindChat))
		return len(working) == 2 || len(replies) > 0 && queued == 2, errors.Join(listErr, err, h.running.Err())
	})
	t.escape("take every container with a second key", len(working) == 2)
	return err
}
