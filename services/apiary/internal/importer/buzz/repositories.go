package buzz

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// repository is a row of Buzz's git_repo_names.
type repository struct {
	owner nostr.PubKey
	// channel and manifest are empty until a version of Buzz that has these columns has used the repository. From then
	// on, the channel in its announcement means nothing to Buzz.
	channel, manifest string
	// announcement is its owner's current one, or nil.
	announcement *nostr.Event
	// home is its channel here, or "" if it is not imported.
	home string
}

// address returns the value of the a tags that refer to the repository with the given name.
func (r *repository) address(name string) string {
	return fmt.Sprintf("%d:%s:%s", nostr.KindGitRepository, r.owner, name)
}

// readRepositories finds the announcements by the owners of the reserved names.
func (im *copier) readRepositories(ctx context.Context) error {
	s := &im.state
	var name string
	var row repository
	if err := im.each(ctx, "repositories", `
SELECT repo_id, owner_pubkey, coalesce(`+im.schema.or("git_repo_names.channel_id", "NULL")+`::text, ''),
    coalesce(`+im.schema.or("git_repo_names.manifest", "NULL")+`, '')
FROM git_repo_names WHERE community_id = $1`,
		[]any{&name, hexKey{&row.owner}, &row.channel, &row.manifest}, func() error {
			s.repositories[name] = new(row)
			return nil
		}); err != nil {
		return err
	}
	oldestFirst := fmt.Sprintf("kind = %d ORDER BY created_at, id DESC", nostr.KindGitRepository)
	if err := im.eachEvent(ctx, oldestFirst, func(ev *nostr.Event, _ string) error {
		if repo := s.repositories[ev.DTag()]; repo != nil && repo.owner == ev.PubKey {
			repo.announcement = ev
		}
		return nil
	}); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.repositories)) {
		im.addRepository(name, s.repositories[name])
	}
	return nil
}

func (im *copier) addRepository(name string, repo *repository) {
	s := &im.state
	var h string
	if repo.announcement != nil {
		h, _ = repo.announcement.Tags.First(kind.RepositoryChannelTag)
	}
	switch {
	case repo.announcement != nil && repo.channel != "" && repo.channel != h:
		s.skip("repositories", name,
			"its announcement names another channel than the one that has it in Buzz; announce it there again")
		return
	case !s.imports(h):
		s.skip("repositories", name, "it was deleted or has no imported channel, so nobody can fetch it")
		return
	}
	repo.home = h
	events := [][]byte{repo.announcement.AppendJSON(nil)}
	s.add(&record{Type: repositoryRecord, Id: name, User: repo.owner[:], Events: events})
	if channelName, ok := s.adminAdds[h]; ok { // a guest can fetch
		s.cannotEnforce(adminAdds, channelName)
	}
	if !im.schema.has("git_repo_names.manifest") { // until then, Buzz gave the announcer the owner's role too
		return
	}
	for _, key := range []nostr.PubKey{repo.owner, s.agentOwners[repo.owner]} {
		role := s.seats[seat{h, key}]
		canJoin := role == "" && key != (nostr.PubKey{}) && !s.private[h] && s.admits(key, im.open)
		if role == "member" || role == "bot" || canJoin {
			s.cannotEnforce(gitAnnouncer, strconv.Quote(name))
		}
	}
}

// readGitRules finds the repositories to which a governance document (NIP-GG) applies a rule. Buzz keeps those
// documents only in its audit log.
func (im *copier) readGitRules(ctx context.Context) error {
	s := &im.state
	if len(s.repositories) == 0 || !im.schema.has("git_repo_names.manifest") {
		return nil
	}
	var documents []string
	if err := im.each(ctx, "rules for Git", `
SELECT array_agg(document) FROM (
    SELECT DISTINCT ON (1) detail->>'document' AS document, (detail->'state'->>'content')::jsonb AS content
    FROM audit_log WHERE community_id = $1 AND action = 'governance_changed' ORDER BY 1, seq DESC) AS heads
WHERE content->'body'->'rules' <> '[]'`, []any{&documents}, func() error { return nil }); err != nil {
		return err
	}
	for name, repo := range s.repositories {
		governed := slices.Contains(documents, "floor") || slices.Contains(documents, "rules:"+repo.address(name))
		if governed && repo.home != "" {
			s.cannotEnforce(gitRules, strconv.Quote(name))
		}
	}
	return nil
}

// hidesRepository reports whether ev describes a repository, and could get more readers here than that has in Buzz.
// The relay signs the state of an imported repository itself.
func (s *state) hidesRepository(ev *nostr.Event) bool {
	repo := s.repositories[ev.DTag()]
	switch {
	case ev.Kind == nostr.KindGitState:
		return repo != nil
	case ev.Kind == nostr.KindGitRepository:
		h, bound := ev.Tags.First(kind.RepositoryChannelTag)
		return bound && !s.imports(h) || repo != nil && repo.owner == ev.PubKey && repo.channel != "" && repo.channel != h
	case !kind.IsGit(ev.Kind):
		return false
	}
	// Here an h tag chooses the channel. Buzz ignores it, and follows the repositories and the event's ancestors.
	h, tagged := ev.Channel()
	leavesAncestors := tagged && ev.Tags.Count("e")+ev.Tags.Count("E")+ev.Tags.Count("q") > 0
	for tag := range ev.Tags.All("a") {
		name := tag.Value()[strings.LastIndex(tag.Value(), ":")+1:]
		repo := s.repositories[name]
		switch {
		case repo == nil || !strings.EqualFold(tag.Value(), repo.address(name)):
		case repo.announcement != nil && s.hidesRepository(repo.announcement):
			return true
		case repo.home == h:
			leavesAncestors = false
		case tagged && (repo.home == "" || s.private[repo.home]):
			return true
		}
	}
	return leavesAncestors
}
