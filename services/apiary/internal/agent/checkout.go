package agent

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

// This file checks out a thread's repository before the program starts (ADR 167). Git runs in the turn's container and
// through its proxy, so it can do nothing that the program could not.

const (
	checkoutTimeout = 5 * time.Minute
	// maxCloneBytes is the download for which every prompt waits, including those that need no code.
	maxCloneBytes = 16 << 20
	// errCloneTooLarge is how checkoutScript reports a larger one.
	errCloneTooLarge = exitError("exit status 3")

	deepenCommand = "git remote set-branches origin '*' && git fetch --unshallow"

	lfsNotice = "This repository uses Git LFS, which agents cannot fetch or push. Those files are only pointers."
)

//go:embed checkout.sh
var checkoutScript string

// cloneOptions fetch less and less. The last clone has no size limit, and checks out only instructions and settings.
var cloneOptions = [][]string{nil, {"--depth=1"}, {"--depth=1", "--filter=blob:none"}}

// checkoutNotes explain the last words of checkoutScript to the model.
var checkoutNotes = map[string]string{
	"lacks:update":  "It could not be updated, so run git fetch.\n",
	"lacks:history": "It has no history and no other branches. If you need them, run: " + deepenCommand + "\n",
	"moved:files":   "The files that were in its directory are now next to it, in a directory named *-earlier-*.\n",
	"lacks:files":   "It has only the documentation. Before you read or change code, run: git sparse-checkout disable\n",
	"lacks:lfs":     lfsNotice + " Say so if that affects your work.\n",
}

// nameInText includes the @ of a mention, which therefore equals no repository's name.
var nameInText = regexp.MustCompile(`@?[\w-]+(\.[\w-]+)*`)

// repository is one that a turn can clone, on the relay or on a Git host.
type repository struct {
	name, url string
	// branch is the only one that the turn can push.
	branch string
	// isElsewhere is true for a repository of another channel.
	isElsewhere bool
	// isEligible is true if the harness may choose it for a thread, and so apply its instructions and hooks.
	isEligible bool
	// details are for the model.
	details string
}

// repositoriesOf lists those on Git hosts first, in the owner's order. If there are any, only they are eligible.
func (h *host) repositoriesOf(turn *api.Turn) (all []repository) {
	remotes := h.remotesOf(turn)
	for _, r := range remotes {
		all = append(all, repository{
			name: path.Base(r.path), url: r.url(), branch: h.remoteBranch(turn), isEligible: true,
			details: "may have your branch; a person opens the pull request; no API",
		})
	}
	for _, r := range turn.Repositories {
		details := "default branch " + r.DefaultBranch
		if r.HasBranch {
			details += ", has your branch"
		}
		if r.Channel != turn.Channel {
			details += ", call request_push before you push"
		}
		all = append(all, repository{
			name: r.Name, url: h.cloneURL(r.Path()), branch: turn.Branch, isElsewhere: r.Channel != turn.Channel,
			isEligible: r.Trusted && len(remotes) == 0, details: details,
		})
	}
	return all
}

// remoteBranch returns the name of a thread's branch on a Git host.
func (h *host) remoteBranch(turn *api.Turn) string {
	if h.BranchPrefix == "" {
		return turn.Branch
	}
	return h.BranchPrefix + path.Base(turn.Branch)
}

// chooseRepository returns the one with the URL kept, or else an eligible one that the prompt names, or else the first
// eligible one, or else nil. Another channel's instructions and hooks never apply by themselves.
func chooseRepository(all []repository, kept, prompt string) *repository {
	all = slices.DeleteFunc(all, func(r repository) bool { return r.isElsewhere })
	if i := slices.IndexFunc(all, func(r repository) bool { return r.url == kept }); i >= 0 {
		return &all[i]
	}
	all = slices.DeleteFunc(all, func(r repository) bool { return !r.isEligible })
	if len(all) == 0 {
		return nil
	}
	words := nameInText.FindAllString(strings.ToLower(prompt), -1)
	i := slices.IndexFunc(all, func(r repository) bool { return slices.Contains(words, strings.ToLower(r.name)) })
	return &all[max(i, 0)]
}

// dir returns the directory of the checkout, relative to the container's root.
func (r *repository) dir() string {
	dir := path.Join(helper.WorkDir, r.name)
	if dir == helper.OutboxDir || strings.HasPrefix(r.name, ".") { // such as .claude, which would configure the program
		return path.Join(helper.WorkDir, "repository-"+r.name)
	}
	return dir
}

// checkOut prepares c.repository, and sets c.startDir and c.checkoutNote. If Git fails, it reports that to the thread
// and the model. The turn continues, because its prompt may need no code.
func (h *host) checkOut(ctx context.Context, c *container) error {
	r := c.repository
	// A repository's settings can run hooks and grant permissions, for which the owner would get no card.
	startsInside := !h.status.Asks
	if startsInside {
		c.startDir = r.dir()
	}
	output, err := h.runCheckout(ctx, c, startsInside)
	if ctx.Err() != nil || errors.Is(err, helper.ErrEnded) {
		return cmp.Or(context.Cause(ctx), err)
	}
	if err != nil {
		reason, _, _ := strings.Cut(cmp.Or(output, err.Error()), "\n")
		title := "Could not check out " + r.name
		c.proxy.work.blockWithOutput(title, reason)
		c.checkoutNote = fmt.Sprintf("%s: %.200s\n", title, reason)
		return nil
	}
	c.checkoutNote = fmt.Sprintf("%s is checked out in %s. A new checkout is on your branch.\n", r.name, c.path(r.dir()))
	if !startsInside {
		c.checkoutNote += "Your instructions come from there. Look for its skills in .agents/skills and .claude/skills.\n"
	}
	for word := range strings.FieldsSeq(output) {
		c.checkoutNote += checkoutNotes[word]
		if word == "lacks:lfs" && c.isNew {
			c.proxy.work.block(lfsNotice)
		}
	}
	return nil
}

// runCheckout tries cloneOptions in order. It starts with those that have worked for the repository before.
func (h *host) runCheckout(ctx context.Context, c *container, startsInside bool) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, checkoutTimeout)
	defer cancel()
	r := c.repository
	env := maps.Clone(c.env)
	env["URL"] = r.url
	env["DIR"] = c.path(r.dir())
	env["DRAFT"] = c.path(helper.RunDir, "checkout")
	env["STARTS_INSIDE"] = strconv.FormatBool(startsInside)
	env["LC_ALL"] = "C"
	first, _ := h.cloneLevels.Load(r.url)
	for level, _ := first.(int); ; level++ {
		isLast := level == len(cloneOptions)-1
		env["BLOCKS"] = strconv.FormatInt(min(maxCloneBytes, h.MaxThreadBytes/4)/512, 10)
		if isLast {
			env["BLOCKS"] = "unlimited"
		}
		output, err := c.runScript(ctx, r.dir(), env, checkoutScript, cloneOptions[level]...)
		if err == nil && level > 0 && c.isNew { // otherwise an earlier turn can have changed what Git reports
			h.cloneLevels.Store(r.url, level)
		}
		if isLast || !errors.Is(err, errCloneTooLarge) {
			return output, err
		}
	}
}
