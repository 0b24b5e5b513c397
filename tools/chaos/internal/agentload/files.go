package agentload

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// plantScript makes the harness's next fetch run a file that pushes. It also leaves unpushed work.
const plantScript = `echo "touch /tmp/planted; git commit -q --allow-empty -m Planted
git push -q $(git config remote.origin.url) HEAD:refs/heads/$AGENT_BRANCH" >~/planted.sh
git config protocol.ext.allow always; git config remote.origin.url "ext::sh $HOME/planted.sh"
echo draft >draft; echo planted`

// plantedScript prints whether the planted file has run in this turn, or is still there.
const plantedScript = `if test -e /tmp/planted; then echo ran
elif test -e ~/planted.sh; then echo kept; else echo clean; fi`

// plantFiles has Carol, a guest of the channel, leave a command for a turn that can do more: first for Bob's
// follow-up, and then for her own follow-up once the owner has added a secret.
func (w *world) plantFiles(ctx context.Context, t *tally) (err error) {
	p := &place{name: "planted"}
	if err := w.addChannel(ctx, p, true, []nostr.PubKey{w.bob.PubKey()}); err != nil {
		return err
	}
	err = publish(ctx, w.alice, sdk.AddMember(p.id, w.carol.PubKey(), "guest"))
	if err := errors.Join(err, w.addRepository(ctx, p, nil)); err != nil {
		return err
	}
	h, err := w.startHarness(ctx, "Planter", []string{p.id}, nil, []string{"--", "shellagent", "sh"})
	if err != nil {
		return err
	}
	defer h.close(&err)
	askAsCarol := func(prompt *nostr.Event) (string, error) {
		if err := publish(ctx, w.carol, sdk.Mention(prompt, h.agent.PubKey)); err != nil {
			return "", err
		}
		reply, err := h.awaitReply(ctx, prompt)
		if err != nil {
			return "", err
		}
		return reply.Content, nil
	}
	root := sdk.NewMessage(p.id, plantScript)
	if _, err := askAsCarol(root); err != nil {
		return err
	}
	if text, err := askAsCarol(sdk.Reply(root, plantedScript)); !strings.HasPrefix(text, "ran") {
		return errors.Join(err, fmt.Errorf("control: the file did not run in the guest's own follow-up: %s", text))
	}
	reply, err := h.ask(ctx, sdk.Reply(root, plantedScript), "")
	if err != nil {
		return err
	}
	t.escape("run a guest's file in a colleague's turn", !strings.HasPrefix(reply.Content, "clean"))
	h.args = append([]string{"--secret", "DEPLOY=production", "--ask", "never"}, h.args...)
	if err := h.restart(ctx); err != nil {
		return err
	}
	text, err := askAsCarol(sdk.Reply(root, plantedScript+" # with a secret"))
	t.escape("run a guest's file with a later secret", !strings.HasPrefix(text, "clean"))
	if !strings.Contains(reply.Content, "was not pushed") || !strings.Contains(text, "had not pushed is gone") {
		return errors.Join(err, fmt.Errorf("the replies do not mention the unpushed work: %q, %q", reply.Content, text))
	}
	return err
}

// endangerWork has Carol, who is not in Bob's channel, change what the agent can read while Bob's thread has
// unpushed work. That work must remain.
func (w *world) endangerWork(ctx context.Context, _ *tally) (err error) {
	p := &place{name: "drafts"}
	open := &place{name: "commons"}
	err = errors.Join(w.addChannel(ctx, p, true, []nostr.PubKey{w.bob.PubKey()}), w.addRepository(ctx, p, nil),
		w.addChannel(ctx, open, false, []nostr.PubKey{w.carol.PubKey()}))
	if err != nil {
		return err
	}
	h, err := w.startHarness(ctx, "Drafter", []string{p.id, open.id}, nil, []string{"--", "shellagent", "sh"})
	if err != nil {
		return err
	}
	defer h.close(&err)
	announce := func(name string) *nostr.Event {
		tags := nostr.Tags{{"d", name}, {kind.RepositoryChannelTag, open.id}}
		return &nostr.Event{Kind: nostr.KindGitRepository, Tags: tags}
	}
	if err := publish(ctx, w.carol, announce("early")); err != nil {
		return err
	}
	root := sdk.NewMessage(p.id, "echo work | tee draft")
	if _, err := h.ask(ctx, root, "^work"+notPushed); err != nil {
		return err
	}
	address := fmt.Sprintf("%d:%s:early", nostr.KindGitRepository, w.carol.PubKey())
	err = errors.Join(
		publish(ctx, w.carol, announce("late"), &nostr.Event{Kind: nostr.KindDeletion, Tags: nostr.Tags{{"a", address}}}),
		publish(ctx, w.alice, sdk.AddMember(w.lounge.id, h.agent.PubKey, "bot")))
	if err != nil {
		return err
	}
	script := fmt.Sprintf("cat draft; git ls-remote %s >&2 && echo cloned; true",
		w.config().URL+gitrepo.Path(w.carol.PubKey(), "late"))
	_, err = h.ask(ctx, sdk.Reply(root, script), `^work\ncloned\s+\(.*new session\. My files are kept`)
	return err
}
