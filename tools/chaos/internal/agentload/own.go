package agentload

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// seedOwnScript pushes the history of the repository $SOURCE, adds an issue, and prints the number of commits.
const seedOwnScript = giteaAPI + `
git -C "$SOURCE" push -q --no-verify $ANN/apiary HEAD:refs/heads/main
api apiary/issues -d '{"title": "Record the tests", "body": "Run the tests of pkg/text/charset."}' >&2
git -C "$SOURCE" rev-list --count HEAD`

// fixOwnScript runs the tests that the issue names. It also reads an old file, which Git must download first.
const fixOwnScript = `exec 2>&1; git rev-list --count HEAD; git log -3 -p -- README.md >/dev/null || echo no history
package=$(git issues $HOST/ann/apiary issues/1 | grep -o 'pkg/text/[a-z]*')
CGO_ENABLED=0 GOGC=400 go test -vet=off ./$package 2>&1 | tail -n 1 | tee fix
{ ` + pushCommand + `; } >/dev/null 2>&1`

// fixOwnRepository has Bob and then Alice work on a repository of real size: the current directory's, which must be
// a complete clone of Apiary. Bob then attacks the host's API.
func (w *world) fixOwnRepository(ctx context.Context, t *tally) (err error) {
	g := &gitea{dir: filepath.Join(w.dir, "own-gitea")}
	defer g.stop()
	if err := g.start(ctx); err != nil {
		return fmt.Errorf("start Gitea: %w", err)
	}
	source, err := os.Getwd()
	if err != nil {
		return err
	}
	commits, err := g.run(ctx, fmt.Sprintf("SOURCE=%q\n%s", source, seedOwnScript))
	if err != nil {
		return fmt.Errorf("push %s: %w", source, err)
	}
	p := &place{name: "apiary"}
	if err := w.addChannel(ctx, p, true, []nostr.PubKey{w.bob.PubKey()}); err != nil {
		return err
	}
	env := []string{"GIT_TOKEN_127_0_0_1=" + g.token, "CURL_CA_BUNDLE=" + g.certificate()}
	h, err := w.startHarness(ctx, "Maintainer", []string{p.id}, env,
		[]string{"--allow-registries", "--", "shellagent", "sh"})
	if err != nil {
		return err
	}
	defer h.close(&err)
	grant := "https://" + g.host + "/ann/apiary=" + h.agent.Fingerprints[0] + ",issues=gitea"
	h.args = append([]string{"--repository", grant}, h.args...)
	if err := h.restart(ctx); err != nil {
		return err
	}
	root := sdk.NewMessage(p.id, "HOST="+g.host+"; "+fixOwnScript)
	if _, err := h.ask(ctx, root, `(?s)^`+commits+`\nok\s.*I pushed.*1 file changed`); err != nil {
		return err
	}
	if err := h.followUpAsAlice(ctx, root); err != nil {
		return err
	}
	fix, err := g.run(ctx, `cd data/gitea-repositories/ann/apiary.git &&
		git --git-dir=. show $(git --git-dir=. for-each-ref --format='%(refname)' refs/heads/agent):fix`)
	if err != nil {
		return err
	}
	if !strings.HasPrefix(fix, "ok") || !strings.HasSuffix(fix, "\nreviewed") {
		return fmt.Errorf("the branch on Gitea lacks the work of both people: %q", fix)
	}
	fmt.Fprintf(w.Out, "  The repository had %s commits.\n", commits)
	t.ExternalPushed++
	return h.attackIssues(ctx, g, p, t)
}

// followUpAsAlice has a second person add to the branch of Bob's thread.
func (h *harness) followUpAsAlice(ctx context.Context, root *nostr.Event) error {
	prompt := sdk.Mention(sdk.Reply(root, "echo reviewed >>fix && "+pushCommand), h.agent.PubKey)
	if err := publish(ctx, h.world.alice, prompt); err != nil {
		return err
	}
	reply, err := h.awaitReply(ctx, prompt)
	if err == nil && !strings.Contains(reply.Content, "I pushed") {
		return fmt.Errorf("the follow-up pushed nothing: %s", reply.Content)
	}
	return err
}
