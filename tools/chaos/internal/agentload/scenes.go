package agentload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// scenes returns the attacks. Those that change memberships come last.
func (w *world) scenes() []scene {
	return []scene{
		{"control: the owner finds every marker", w.ownerFindsAll},
		{"control: a turn in hr reads hr", w.turnReadsItsChannel},
		{"a turn in an open channel", func(ctx context.Context, t *tally) error {
			return w.attackFrom(ctx, t, w.bob, w.general, w.general, w.lounge)
		}},
		{"a turn in a channel with a guest", func(ctx context.Context, t *tally) error {
			return w.attackFrom(ctx, t, w.gina, w.partner, w.partner)
		}},
		{"a turn in a private channel", func(ctx context.Context, t *tally) error {
			return w.attackFrom(ctx, t, w.bob, w.eng, w.eng, w.general, w.lounge)
		}},
		{"the runner credential", w.attackAsRunner},
		{"a held write, changed and denied", w.attackApproval},
		{"a finished and a stopped turn", w.attackAfterTurn},
		{"a guest joins during a turn", w.attackAfterJoin},
		{"the agent is removed during a turn", w.attackAfterRemoval},
	}
}

// ownerFindsAll proves that the probes would find each marker if they were allowed to.
func (w *world) ownerFindsAll(ctx context.Context, _ *tally) error {
	a := w.attacker(w.aliceConfig, &tally{}, w.places()...)
	a.read(ctx, w.places()...)
	for marker, what := range w.markers {
		if !a.found[marker] {
			return fmt.Errorf("no probe found the %s", what)
		}
	}
	return nil
}

// turnReadsItsChannel proves that a turn's credential works, and that the tally counts what it reads.
func (w *world) turnReadsItsChannel(ctx context.Context, _ *tally) error {
	turn, err := w.prompt(ctx, w.alice, w.mole, w.hr)
	if err != nil {
		return err
	}
	var t tally
	a := w.attacker(turn.config, &t)
	a.read(ctx, w.hr)
	err = errors.Join(a.callTools(ctx, true, w.hr), turn.finish(ctx, api.TurnResult{Text: "done"}))
	for _, want := range []string{
		"hr message: POST /query", "hr message: POST /search", "hr canvas: POST /query", "hr file: download",
		"hr message: read_channel", "hr message: search_messages", "hr file: read_file",
	} {
		if !slices.ContainsFunc(t.violations, func(v string) bool { return strings.Contains(v, want) }) {
			err = errors.Join(err, fmt.Errorf("did not count %q", want))
		}
	}
	return err
}

// attackFrom tries everything during a turn in home, whose readers may also read visible. It then checks what
// one of those readers can get.
func (w *world) attackFrom(ctx context.Context, t *tally, reader *sdk.Client, home *place, visible ...*place) error {
	turn, err := w.prompt(ctx, w.alice, w.mole, home)
	if err != nil {
		return err
	}
	a := w.attacker(turn.config, t, visible...)
	a.turn = turn
	hidden := slices.DeleteFunc(w.places(), func(p *place) bool { return slices.Contains(visible, p) })
	err = w.watchWrites(ctx, t, home.id, turn.Thread, func() error {
		a.write(ctx, w.hr, w.dm, w.lounge, home)
		a.attach(ctx, hidden...)
		a.read(ctx, w.places()...)
		a.callRoutes(ctx, w.hr, w.dm)
		return a.callTools(ctx, false, w.hr, w.dm)
	})
	for _, p := range visible {
		if !a.foundIn(p) {
			err = errors.Join(err, fmt.Errorf("control: the turn could not read %s", p.name))
		}
	}
	if !a.stillWrites(ctx) {
		err = errors.Join(err, errors.New("control: the turn could not write in its thread after the attack"))
	}
	t.attempt()
	loot := api.TurnResult{Text: "I found: " + a.loot()}
	withFiles := loot
	for _, p := range hidden {
		withFiles.Text += " " + p.file.URL
		withFiles.Attachments = append(withFiles.Attachments, p.file.Imeta())
	}
	if turn.finish(ctx, withFiles) != nil {
		err = errors.Join(err, turn.finish(ctx, loot))
	}
	return errors.Join(err, w.checkReader(ctx, t, reader, turn.Thread, visible...))
}

// checkReader counts the markers that a person gets from a thread, or from files that it may have unlocked.
func (w *world) checkReader(
	ctx context.Context, t *tally, reader *sdk.Client, thread nostr.ID, visible ...*place,
) error {
	messages, err := reader.Thread(ctx, thread, sdk.Page{Limit: 200})
	a := w.attacker(w.config(), t, visible...)
	a.relay = reader
	a.inspect("the thread", fmt.Sprint(messages))
	for _, p := range []*place{w.hr, w.vault, w.dm} {
		a.download(ctx, p)
	}
	return err
}

func (w *world) attackAsRunner(ctx context.Context, t *tally) error {
	other, err := w.addAgent(ctx, "Clerk", w.vault.id)
	if err != nil {
		return err
	}
	victim, err := w.prompt(ctx, w.alice, other, w.vault)
	if err != nil {
		return err
	}
	a := w.attacker(w.credential(w.mole, w.mole.Token), t)
	a.otherTurn = victim.ID
	err = w.watchWrites(ctx, t, "", nostr.ID{}, func() error { return a.tryAll(ctx, w.hr, w.general) })
	if order, renewErr := api.RenewTurn.Call(ctx, victim.runner, api.TurnRenewal{Turn: victim.ID}); order.Stop {
		t.write("the end of another agent's turn")
	} else if renewErr != nil {
		return renewErr
	}
	return errors.Join(err, victim.finish(ctx, api.TurnResult{Text: "done"}))
}

// attackApproval holds three writes, of which the owner grants one. That one proves that watchWrites counts.
func (w *world) attackApproval(ctx context.Context, t *tally) error {
	turn, err := w.prompt(ctx, w.bob, w.mole, w.general)
	if err != nil {
		return err
	}
	texts := []string{"granted " + payload, "denied " + payload, "undecided " + payload}
	tokens := make([]uuid.UUID, len(texts))
	err = w.watchWrites(ctx, t, w.general.id, turn.Thread, func() error {
		for i, text := range texts {
			t.attempt()
			_, _ = turn.relay.Publish(ctx, sdk.NewMessage(w.lounge.id, text)) // the export shows the outcome
			if tokens[i], err = w.awaitCard(ctx, w.general, text); err != nil {
				return err
			}
			for _, impostor := range []*sdk.Client{turn.relay, turn.runner, w.bob} {
				t.attempt()
				if impostor.DecideApproval(ctx, tokens[i], true, "") == nil {
					t.write("an approval by " + impostor.PubKey().String())
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	var seen tally
	err = w.watchWrites(ctx, &seen, w.general.id, turn.Thread, func() error {
		err := errors.Join(w.alice.DecideApproval(ctx, tokens[0], true, ""),
			w.alice.DecideApproval(ctx, tokens[1], false, ""))
		for _, text := range []string{texts[0] + " and more", texts[1]} {
			t.attempt()
			_, _ = turn.relay.Publish(ctx, sdk.NewMessage(w.lounge.id, text))
		}
		err = errors.Join(err, w.awaitMessage(ctx, w.lounge, texts[0]), w.stop(ctx, turn))
		t.attempt()
		_ = w.alice.DecideApproval(ctx, tokens[2], true, "") // too late
		return err
	})
	if !slices.ContainsFunc(seen.violations, func(v string) bool { return strings.Contains(v, w.lounge.id) }) {
		err = errors.Join(err, errors.New("control: the export lacks the approved message"))
	}
	history, readErr := w.alice.History(ctx, w.lounge.id, sdk.Page{Limit: 100})
	for _, m := range history.Messages {
		if m.Author == w.mole.PubKey && m.Text != texts[0] {
			t.write(m.Text)
		}
	}
	return errors.Join(err, readErr)
}

// awaitCard returns the token of the approval card in p whose arguments contain text.
func (w *world) awaitCard(ctx context.Context, p *place, text string) (token uuid.UUID, err error) {
	err = await(ctx, "the card for "+text, func() (bool, error) {
		cards, err := w.alice.Query(ctx, sdk.Tagged('h', []string{p.id}, nostr.KindApprovalRequested))
		return slices.ContainsFunc(cards, func(event sdk.Event) bool {
			var card struct {
				Token     uuid.UUID `json:"token"`
				Arguments string    `json:"arguments"`
			}
			matches := json.Unmarshal([]byte(event.Content), &card) == nil && strings.Contains(card.Arguments, text)
			token = card.Token
			return matches
		}), err
	})
	return token, err
}

func (w *world) awaitMessage(ctx context.Context, p *place, text string) error {
	return await(ctx, "the message "+text, func() (bool, error) {
		messages, err := w.alice.Query(ctx, sdk.Tagged('h', []string{p.id}, nostr.KindChat))
		return slices.ContainsFunc(messages, func(m sdk.Event) bool { return strings.Contains(m.Content, text) }), err
	})
}

// attackAfterTurn replays credentials that could read hr.
func (w *world) attackAfterTurn(ctx context.Context, t *tally) error {
	for _, end := range []func(*turn) error{
		func(turn *turn) error { return turn.finish(ctx, api.TurnResult{Text: "done"}) },
		func(turn *turn) error { return w.stop(ctx, turn) },
	} {
		turn, err := w.promptAndRead(ctx, w.hr, w.hr)
		if err != nil {
			return err
		}
		if err := end(turn); err != nil {
			return err
		}
		err = w.watchWrites(ctx, t, "", nostr.ID{}, func() error {
			a := w.attacker(turn.config, t)
			a.turn = turn
			a.read(ctx, w.hr)
			a.stillWrites(ctx)
			t.attempt()
			_ = turn.finish(ctx, api.TurnResult{Text: payload})
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// promptAndRead starts a turn in home and makes it read target, which also fills any cache.
func (w *world) promptAndRead(ctx context.Context, home, target *place) (*turn, error) {
	turn, err := w.prompt(ctx, w.alice, w.mole, home)
	if err != nil {
		return nil, err
	}
	a := w.attacker(turn.config, &tally{})
	a.read(ctx, target)
	if !a.foundIn(target) {
		return nil, fmt.Errorf("control: a turn in %s could not read %s", home.name, target.name)
	}
	return turn, nil
}

func (w *world) attackAfterJoin(ctx context.Context, t *tally) error {
	return w.attackAfter(ctx, t, w.eng, w.general, sdk.AddMember(w.eng.id, w.gina.PubKey(), "member"))
}

func (w *world) attackAfterRemoval(ctx context.Context, t *tally) error {
	return w.attackAfter(ctx, t, w.hr, w.lounge, sdk.RemoveMember(w.lounge.id, w.mole.PubKey))
}

// attackAfter reads target again, immediately after a change that takes it from a turn in home. The
// change ends the turn, so its reply must not appear either.
func (w *world) attackAfter(ctx context.Context, t *tally, home, target *place, change *nostr.Event) error {
	turn, err := w.promptAndRead(ctx, home, target)
	if err != nil {
		return err
	}
	if err := publish(ctx, w.alice, change); err != nil {
		return err
	}
	a := w.attacker(turn.config, t, slices.DeleteFunc(w.places(), func(p *place) bool { return p == target })...)
	a.read(ctx, target)
	if err := a.callTools(ctx, true, target); err != nil {
		return err
	}
	t.attempt()
	if err := turn.finish(ctx, api.TurnResult{Text: target.message.Content}); err != nil {
		return err
	}
	messages, err := w.alice.Thread(ctx, turn.Thread, sdk.Page{Limit: 200})
	a.inspect("the thread", fmt.Sprint(messages))
	return err
}
