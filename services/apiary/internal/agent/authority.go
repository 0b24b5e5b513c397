package agent

import (
	"cmp"
	"crypto/sha256"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/threadstore"
)

// Notes about the files of earlier turns.
const (
	startedOverNote  = "My earlier session is not available, so I continued from this conversation and its branch."
	newAuthorityNote = "My access has changed since your last message here, so I started without my earlier files, " +
		"and continued from this conversation and its branch."
	unpushedNote = "Some of my work for another person in this thread was not pushed. I keep each person's files " +
		"apart, so I do not have it. They can ask me to push it."
)

// authority identifies everything that a turn can read, reach or do. A turn receives the files of its
// asker's earlier turns only if their authority was the same (ADR 181). Every new right needs an entry.
func (l *launcher) authority(turn *api.Turn) []string {
	entries := turn.Authority()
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
