package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/threadstore"
)

// Notes about the files of earlier turns.
const (
	startedOverNote  = "My earlier session is not available, so I continued from this conversation and its branch."
	newAuthorityNote = "My access has changed since your last message here, so I started without my earlier files, " +
		"and continued from this conversation and its branch."
	unpushedNote = "Some of my work in this thread for another person or a workflow was not pushed. I keep each " +
		"one's files apart, so I do not have it. A person can ask me to push their own work."
	narrowedNote = "I have gained access to channels or repositories since your last message here. To keep my " +
		"unpushed work, I did not use them. I can use them in a new thread, or here after the work is pushed."
)

// authority identifies everything that a turn can read, reach or do. A turn receives the files of its
// asker's earlier turns only if it has gained nothing, and has lost nothing that those turns may have
// used (ADR 181). Every new right needs an entry.
func (l *launcher) authority(turn *api.Turn) []string {
	var entries []string
	for _, channel := range turn.Channels {
		entries = append(entries, channelEntry(channel))
	}
	for _, r := range turn.Repositories {
		entries = append(entries, repositoryEntry(r))
	}
	add := func(applies bool, format string, args ...any) {
		if applies {
			entries = append(entries, fmt.Sprintf(format, args...))
		}
	}
	for _, grant := range l.grants.For(turn) {
		add(true, "remote %s", grant.URL())
		add(grant.API != "", "issues %s", grant.URL())
		add(turn.MayPush, "push %s", grant.URL())
	}
	for _, address := range l.destinations.Hosts {
		add(true, "host %s", address)
	}
	for _, endpoint := range l.destinations.Models {
		add(true, "model %s %x", endpoint.Name, sha256.Sum256([]byte(endpoint.URL.String())))
	}
	for _, name := range l.destinations.ModelPolicy.AllowFields {
		add(true, "model field %s", name)
	}
	// Any variable can hold a secret. An earlier value can still be valid, but is no longer masked.
	for name, value := range l.settings.Variables {
		add(true, "variable %s %x", name, sha256.Sum256([]byte(value)))
	}
	for name, content := range l.settings.Files {
		add(true, "file %s %x", name, sha256.Sum256([]byte(content)))
	}
	add(l.destinations.ModelPolicy.AllowProviderTools, "provider tools")
	add(!l.settings.Asks, "tools without approval")
	add(l.allowsNodeAccess, "node")
	add(!l.settings.IsSandboxed, "machine")
	return entries
}

func channelEntry(id string) string { return "channel " + id }

func repositoryEntry(r api.TurnRepository) string {
	return fmt.Sprintf("repository %s in %s, may push: %t", r.Path(), r.Channel, r.MayPush)
}

// openFiles locks the directory that the turn shares with its asker's earlier turns in the thread. Each
// workflow counts as a separate asker, because people other than its owner choose parts of its prompts.
func (t *turn) openFiles(ctx context.Context) (*threadstore.Dir, error) {
	claimed := t.claim.Turn
	thread := t.claim.Agent.String() + claimed.Conversation
	asker := claimed.Asker.String() + claimed.Workflow
	if err := t.protectUnpushedWork(ctx, t.store.Peek(thread, asker)); err != nil {
		return nil, err
	}
	dir, err := t.store.Open(ctx, thread, asker, t.launcher.authority(claimed))
	if err != nil {
		return nil, err
	}
	dir.Asker = claimed.Person
	if dir.IsNew {
		dir.Unused = nil
		for _, r := range claimed.Repositories {
			dir.Unused = append(dir.Unused, repositoryEntry(r))
		}
	}
	return dir, nil
}

// protectUnpushedWork gives up the turn's new channels and repositories, if they are the only reason to
// delete unpushed work. Otherwise any member could delete that work by creating a repository (ADR 200).
func (t *turn) protectUnpushedWork(ctx context.Context, earlier threadstore.State) error {
	claimed := t.claim.Turn
	if !earlier.Unpushed || earlier.Accepts(t.launcher.authority(claimed)) {
		return nil
	}
	narrowed := *claimed
	narrowed.Channels = slices.DeleteFunc(slices.Clone(claimed.Channels), func(id string) bool {
		return id != claimed.Channel && !slices.Contains(earlier.Authority, channelEntry(id))
	})
	narrowed.Repositories = slices.DeleteFunc(slices.Clone(claimed.Repositories), func(r api.TurnRepository) bool {
		return !slices.Contains(earlier.Authority, repositoryEntry(r))
	})
	if !earlier.Accepts(t.launcher.authority(&narrowed)) {
		return nil
	}
	sources := api.TurnSources{Turn: claimed.ID, Channels: narrowed.Channels, Repositories: repositoryNames(&narrowed)}
	if _, err := call(ctx, t.relay, api.NarrowTurn, sources); err != nil {
		return fmt.Errorf("give up new channels and repositories: %w", err)
	}
	claimed.Channels = narrowed.Channels
	claimed.Repositories = narrowed.Repositories
	t.addNote(narrowedNote)
	return nil
}

func repositoryNames(turn *api.Turn) (names []string) {
	for _, r := range turn.Repositories {
		names = append(names, r.Name)
	}
	return names
}

// recordUse removes from dir.Unused every repository that the turn may have read. unused holds the
// names of the other repositories.
func (t *turn) recordUse(dir *threadstore.Dir, unused []string) {
	var entries []string
	for _, r := range t.claim.Turn.Repositories {
		if entry := repositoryEntry(r); slices.Contains(unused, r.Name) && slices.Contains(dir.Unused, entry) {
			entries = append(entries, entry)
		}
	}
	dir.Unused = entries
}

// describeFiles tells the thread and the model which earlier work the turn lacks. It returns the
// repository that a colleague has used in the thread, or "".
func (t *turn) describeFiles(dir *threadstore.Dir) (repository string) {
	colleagues := dir.Colleagues()
	switch {
	case dir.Discarded != nil && dir.Discarded.Unpushed:
		t.addNote(newAuthorityNote + " The work that I had not pushed is gone.")
	case dir.Discarded != nil:
		t.addNote(newAuthorityNote)
	case dir.IsNew && t.claim.Turn.Continues && len(colleagues) == 0:
		t.addNote(startedOverNote)
	}
	for _, colleague := range colleagues {
		repository = cmp.Or(repository, colleague.Repository)
		if colleague.Unpushed {
			t.addNote(unpushedNote)
		}
	}
	return repository
}
