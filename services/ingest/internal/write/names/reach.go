package names

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Reach is what a program may learn about the mentions in its message. The holder of a bot's token need not be able to
// read a private channel, so nothing here depends on who is in one, and nothing repeats its text.
type Reach struct {
	// Problem is set if a mention reaches nobody.
	Problem string
	// Notifies is set if the message counts toward a limit on mentions.
	Notifies bool
}

const (
	problemUnknown = "a mention reaches nobody, because its name or ID is unknown to the community"
	// maxNamed is the number of mentions that a problem names.
	maxNamed = 5
)

// isPresent is true for a person who has access, or only needs to sign in.
func isPresent(community, key string) string {
	return access.Listed(community, key) + ` AND NOT ` + access.Deactivated(community, key)
}

type reachRow struct {
	Private bool
	Groups  []string
	// Empty holds the groups that have no member in the channel.
	Empty   []string
	Present []nostr.PubKey
}

var sqlReach = stmt.Query[directoryArgs, reachRow](`
SELECT ch.visibility = 'private' AS private, known.groups,
    ARRAY(SELECT q.handle FROM unnest(known.groups) AS q (handle) WHERE NOT EXISTS (
        SELECT FROM (SELECT pubkey FROM ingest.group_members WHERE community_id = @community AND handle = q.handle
            OFFSET 0) AS m
        WHERE `+access.InChannel("@community", "ch.id", "m.pubkey")+` AND `+access.Listed("@community", "m.pubkey")+`
        OFFSET 0)) AS empty,
    ARRAY(SELECT q.pubkey FROM unnest(@keys::bytea[]) AS q (pubkey)
        WHERE `+isPresent("@community", "q.pubkey")+`) AS present
FROM ingest.channels_by_h(@community, @channel) AS ch
CROSS JOIN LATERAL (SELECT ARRAY(SELECT q.handle FROM unnest(@handles::text[]) AS q (handle)
    WHERE EXISTS (SELECT FROM ingest.groups_by_handle(@community, q.handle))) AS groups OFFSET 0) AS known
WHERE `+access.SeesChannel("@community", "ch", "@author"), stmt.Uses("group_members_pkey"))

// sqlPeopleNamed returns one person of the community for each name that has a skeleton in $2.
var sqlPeopleNamed = stmt.Query2[tenant.ID, [][]byte, membersNamedRow](`
SELECT DISTINCT ON (n.name) n.pubkey, n.name FROM (SELECT DISTINCT unnest($2::bytea[])) AS q (skeleton)
CROSS JOIN LATERAL (
    SELECT pubkey, name FROM ingest.names WHERE community_id = $1 AND skeleton = q.skeleton OFFSET 0) AS n
WHERE `+isPresent("$1", "n.pubkey"), stmt.Uses("names_skeleton"))

// CheckReach examines the mentions in a text that a program posts as author. Such a text prompts no agent.
func CheckReach(ctx context.Context, r txn.Reader, channel string, author nostr.PubKey, text string) (Reach, error) {
	if !mention.Any(text) || !nostr.ValidChannelID(channel) {
		return Reach{}, nil
	}
	links := mention.Links(text)
	row, err := sqlReach(directoryArgs{
		Community: r.Community, Channel: channel, Author: author, Handles: mention.Handles(text), Keys: links,
	}).One(ctx, r.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return Reach{}, nil
	case err != nil:
		return Reach{}, fmt.Errorf("check mentions: %w", err)
	case row.Private:
		return reachInCommunity(ctx, r, row, text)
	}
	named, missed, err := Resolve(ctx, r, channel, author, text)
	if err != nil {
		return Reach{}, err
	}
	tags, err := WithoutAgents(ctx, r, slices.Clone(named))
	for _, key := range links {
		named = mention.Add(named, nostr.Tag{"p", key.String()})
	}
	for _, tag := range named {
		switch {
		case !tags.Has(tag.Key(), tag.Value()):
			missed = append(missed, tag.Value())
		case tag.Key() == api.GroupTag && slices.Contains(row.Empty, tag.Value()):
			missed = append(missed, "@"+tag.Value())
		}
	}
	reach := Reach{Notifies: len(tags) > 0}
	if len(missed) > 0 {
		reach.Problem = "a mention reaches nobody in the channel: " + strings.Join(missed[:min(len(missed), maxNamed)], ", ")
	}
	return reach, err
}

// reachInCommunity resolves the mentions as if everybody were in the channel.
func reachInCommunity(ctx context.Context, r txn.Reader, row reachRow, text string) (Reach, error) {
	d := mention.Directory{Names: map[string][]nostr.PubKey{}, Linked: row.Present, Groups: row.Groups}
	err := sqlPeopleNamed(r.Community, skeletonsIn(text)).Each(ctx, r.Conn, func(row membersNamedRow) error {
		d.Names[mention.Fold(row.Name)] = []nostr.PubKey{row.PubKey} // a shared name is known too
		return nil
	})
	if err != nil {
		return Reach{}, fmt.Errorf("check mentions: %w", err)
	}
	tags, missed := d.Resolve(text)
	reach := Reach{Notifies: len(tags) > 0}
	if len(missed) > 0 || len(row.Present) < len(mention.Links(text)) {
		reach.Problem = problemUnknown
	}
	return reach, nil
}

// IsTaken reports whether someone in the community has a name that a mention cannot tell from this one.
func IsTaken(ctx context.Context, r txn.Reader, name string) (bool, error) {
	name = clean(name)
	similar, err := sqlPeopleNamed(r.Community, [][]byte{skeleton(name)}).All(ctx, r.Conn)
	if err != nil {
		return false, fmt.Errorf("find name: %w", err)
	}
	isSame := func(other membersNamedRow) bool { return mention.Fold(other.Name) == mention.Fold(name) }
	return slices.ContainsFunc(similar, isSame), nil
}
