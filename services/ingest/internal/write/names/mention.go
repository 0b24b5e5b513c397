package names

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type membersNamedRow struct {
	PubKey nostr.PubKey
	Name   string
}

// sqlMembersNamed returns the members of channel $2 whose names have a skeleton in $3.
var sqlMembersNamed = stmt.Query3[tenant.ID, int64, [][]byte, membersNamedRow](`
SELECT DISTINCT n.pubkey, n.name FROM (SELECT DISTINCT unnest($3::bytea[])) AS q (skeleton)
CROSS JOIN LATERAL (
    SELECT pubkey, name FROM ingest.names WHERE community_id = $1 AND skeleton = q.skeleton OFFSET 0) AS n
WHERE `+access.InChannel("$1", "$2", "n.pubkey")+` AND `+access.Listed("$1", "n.pubkey"), stmt.Uses("names_skeleton"))

// Mentioned returns the members of the channel with the given database key whom text names as @Name. It
// ignores a name that several members share. missed is as in mention.Missed.
func Mentioned(
	ctx context.Context, r txn.Reader, channel int64, text string,
) (members []nostr.PubKey, missed []string, err error) {
	keysByName, err := membersNamed(ctx, r, channel, text)
	return mention.Find(text, keysByName), mention.Missed(text, keysByName), err
}

// skeletonsIn returns the skeletons of the names that text can mention.
func skeletonsIn(text string) (skeletons [][]byte) {
	for _, candidate := range slices.Concat(mention.Candidates(text)...) {
		skeletons = append(skeletons, skeleton(clean(candidate)))
	}
	return skeletons
}

// membersNamed returns by name the members of a channel whom text can mean by an @Name.
func membersNamed(ctx context.Context, r txn.Reader, channel int64, text string) (map[string][]nostr.PubKey, error) {
	skeletons := skeletonsIn(text)
	keysByName := map[string][]nostr.PubKey{}
	if len(skeletons) == 0 {
		return keysByName, nil
	}
	err := sqlMembersNamed(r.Community, channel, skeletons).Each(ctx, r.Conn, func(row membersNamedRow) error {
		keysByName[row.Name] = append(keysByName[row.Name], row.PubKey)
		return nil
	})
	return keysByName, err
}

type directoryArgs struct {
	Community tenant.ID
	Channel   string
	Author    nostr.PubKey
	Handles   []string
	Keys      []nostr.PubKey
}

type directoryRow struct {
	ID             int64
	IsConversation bool
	Groups         []string
	Linked         []nostr.PubKey
}

// sqlDirectory finds nothing in a channel that @author cannot read. The tags are part of the ID that a refused
// event is answered with, and would otherwise tell who is in the channel.
var sqlDirectory = stmt.Query[directoryArgs, directoryRow](`
SELECT ch.id, ch.type = 'dm' AS is_conversation,
    ARRAY(SELECT q.handle FROM unnest(@handles::text[]) AS q (handle)
        WHERE EXISTS (SELECT FROM ingest.groups WHERE community_id = @community AND handle = q.handle OFFSET 0))
        AS groups,
    ARRAY(SELECT q.pubkey FROM unnest(@keys::bytea[]) AS q (pubkey)
        WHERE ` + access.InChannel("@community", "ch.id", "q.pubkey") + `
            AND ` + access.Listed("@community", "q.pubkey") + `) AS linked
FROM ingest.channels ch WHERE ch.community_id = @community AND ch.h = @channel
    AND workflow.channel_role(@community, ch.id, @author, false) IS NOT NULL`)

// Resolve returns the tags for the mentions in a text that author writes in a channel. See
// mention.Directory.Resolve.
func Resolve(
	ctx context.Context, r txn.Reader, channel string, author nostr.PubKey, text string,
) (tags nostr.Tags, missed []string, err error) {
	if !mention.Any(text) || !nostr.ValidChannelID(channel) {
		return nil, nil, nil
	}
	row, err := sqlDirectory(directoryArgs{
		Community: r.Community, Channel: channel, Author: author, Handles: mention.Handles(text), Keys: mention.Links(text),
	}).One(ctx, r.Conn)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil, nil
	} else if err != nil {
		return nil, nil, fmt.Errorf("resolve mentions: %w", err)
	}
	d := mention.Directory{Linked: row.Linked, Groups: row.Groups, IsConversation: row.IsConversation}
	if d.Names, err = membersNamed(ctx, r, row.ID, text); err != nil {
		return nil, nil, fmt.Errorf("resolve mentions: %w", err)
	}
	tags, missed = d.Resolve(text)
	return tags, missed, nil
}

// TagMentions adds the tags for the mentions in a token's unsigned message. It removes those of agents, because one
// that holds its own key would take the tag for a prompt. It leaves other kinds as they are.
func TagMentions(ctx context.Context, r txn.Reader, ev *nostr.Event) error {
	channel, ok := ev.Channel()
	if !ok || !kind.IsMessage(ev.Kind) {
		return nil
	}
	tags, _, err := Resolve(ctx, r, channel, ev.PubKey, ev.Content)
	if err != nil {
		return err
	}
	ev.Tags, err = WithoutAgents(ctx, r, mention.Add(ev.Tags, tags...))
	return err
}

var sqlAgents = stmt.Query2[tenant.ID, [][]byte, nostr.PubKey](`
SELECT q.pubkey FROM unnest($2::bytea[]) AS q (pubkey)
WHERE EXISTS (SELECT FROM ingest.agents_by_pubkey($1, q.pubkey))`)

// WithoutAgents removes the p tags of agents.
func WithoutAgents(ctx context.Context, r txn.Reader, tags nostr.Tags) (nostr.Tags, error) {
	var keys []nostr.PubKey
	for tag := range tags.All("p") {
		if key, err := nostr.ParsePubKey(tag.Value()); err == nil {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return tags, nil
	}
	agents, err := sqlAgents(r.Community, nostr.ByteSlices(keys)).All(ctx, r.Conn)
	if err != nil {
		return nil, fmt.Errorf("find agents: %w", err)
	}
	return slices.DeleteFunc(tags, func(tag nostr.Tag) bool {
		key, err := nostr.ParsePubKey(tag.Value())
		return err == nil && tag.Key() == "p" && slices.Contains(agents, key)
	}), nil
}
