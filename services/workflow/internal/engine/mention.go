package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// maxNotified limits the p tags of a message or approval request.
const maxNotified = 50

type profilesRow struct {
	Key     string
	Profile commitlog.JSON
}

var sqlProfiles = stmt.Query2[tenant.ID, int64, profilesRow](`
SELECT encode(pubkey, 'hex') AS key, profile FROM workflow.channel_members m
WHERE community_id = $1 AND channel_id = $2
    AND NOT EXISTS (SELECT FROM workflow.barred_keys b WHERE b.community_id = $1 AND b.pubkey = m.pubkey OFFSET 0)
ORDER BY added_at LIMIT 5000`, stmt.Uses("channel_members_pkey"))

type namesArgs struct {
	Community tenant.ID
	Channel   int64
	Author    string
	Keys      [][]byte
}

// sqlNames names only the trigger's author and the channel's members. A run's keys can come from a guest or from a
// webhook's sender, who must not be able to look up the rest of the community.
var sqlNames = stmt.Query[namesArgs, api.Name](`
SELECT n.pubkey, n.name, n.borrowed FROM (SELECT DISTINCT unnest(@keys::bytea[])) AS q (pubkey)
CROSS JOIN LATERAL (SELECT * FROM workflow.names WHERE community_id = @community AND pubkey = q.pubkey OFFSET 0) AS n
WHERE encode(q.pubkey, 'hex') = @author OR EXISTS (SELECT FROM workflow.channel_members
    WHERE community_id = @community AND channel_id = @channel AND pubkey = q.pubkey OFFSET 0)`,
	stmt.Uses("names_pkey", "names_skeleton"))

// resolveNames sets r.Names.
func (e *Engine) resolveNames(ctx context.Context, r *run, people []nostr.PubKey) error {
	args := namesArgs{Community: r.community, Channel: r.channelID, Author: r.trigger.Author}
	for _, key := range people {
		args.Keys = append(args.Keys, key[:])
	}
	names, err := sqlNames(args).All(ctx, e.db)
	if err != nil {
		return fmt.Errorf("read names: %w", err)
	}
	r.Names = map[string]string{}
	for _, name := range names {
		r.Names[name.PubKey.String()] = name.Label()
	}
	return nil
}

// resolveMentions sets r.Mentions to the channel members that text names as @Name. Clients and
// agents are notified only by p tags. It also sets r.Prompts and r.Missed.
func (e *Engine) resolveMentions(ctx context.Context, r *run, text string) error {
	keysByName := map[string][]string{}
	err := sqlProfiles(r.community, r.channelID).Each(ctx, e.db, func(row profilesRow) error {
		if name := displayName(row.Profile); name != "" && len(name) <= 256 {
			keysByName[name] = append(keysByName[name], row.Key)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read member profiles: %w", err)
	}
	r.Mentions, r.Prompts = findMentions(text, r.step().Source(), keysByName)
	r.Missed = mention.Missed(r.step().Source(), keysByName)
	return nil
}

// withoutCodeMarks turns Markdown's code into prose.
var withoutCodeMarks = strings.NewReplacer("`", " ", "~", " ").Replace

// findMentions returns the keys that text mentions, and those of them that its template names. The latter count even
// if a placeholder's value, such as a truncated log, has put them in a code block.
func findMentions(text, template string, keysByName map[string][]string) (mentions, written []string) {
	mentions = mention.Find(text, keysByName)
	rendered := mention.Find(withoutCodeMarks(text), keysByName)
	for _, key := range mention.Find(template, keysByName) {
		if !slices.Contains(rendered, key) {
			continue
		}
		written = append(written, key)
		if !slices.Contains(mentions, key) {
			mentions = append(mentions, key)
		}
	}
	return mentions, written
}

// displayName returns the name in a kind 0 event, or "" if it has none.
func displayName(rawEvent []byte) string {
	var event struct {
		Content string `json:"content"`
	}
	var profile struct {
		DisplayName string `json:"display_name"`
		Name        string `json:"name"`
	}
	_ = json.Unmarshal(rawEvent, &event)
	_ = json.Unmarshal([]byte(event.Content), &profile)
	return strings.TrimSpace(cmp.Or(profile.DisplayName, profile.Name))
}
