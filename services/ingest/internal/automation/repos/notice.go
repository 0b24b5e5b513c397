package repos

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// branchTag marks the notice of an agent's push in its thread. Its value, such as "site:refs/heads/agent/1", is
// indexed, so that a merge and a review can find the thread.
func branchTag(repository, ref string) nostr.Tag { return nostr.Tag{"r", repository + ":" + ref} }

type branchThreadArgs struct {
	Community tenant.ID
	Relay     nostr.PubKey
	TagKey    []byte
}

// sqlBranchThread returns the thread of a notice that has a branchTag. Anyone can use that tag, so the statement
// reads a bounded number of events.
var sqlBranchThread = stmt.Query[branchThreadArgs, gitrepo.Thread](`
SELECT e.channel_id,
    coalesce((SELECT h FROM ingest.channels WHERE community_id = @community AND id = e.channel_id), '') AS channel,
    coalesce((SELECT root_id FROM ingest.replies WHERE community_id = @community AND id = e.id),
        decode(repeat('00', 32), 'hex')) AS root
FROM ingest.events e WHERE e.community_id = @community AND e.seq = (
    SELECT t.seq FROM (SELECT seq FROM ingest.event_tags
        WHERE key = ingest.index_key(@community, 'r', @tag_key) AND community_id = @community
        ORDER BY ord LIMIT 100) AS t
    WHERE (SELECT pubkey FROM ingest.events WHERE community_id = @community AND seq = t.seq) = @relay LIMIT 1)`,
	stmt.Uses("event_tags_key"))

// emitNotice announces a push in home, the repository's channel. The push of an agent's turn is announced in the
// turn's thread instead, or in both places if the thread is in another channel. So is the merge of such a branch,
// which the channel always sees.
func emitNotice(
	ctx context.Context, tx *txn.Tx, at location, home *channel.Channel, owner string, n gitrepo.Notice,
) (err error) {
	if n.Thread == nil || n.Thread.Channel != at.Channel {
		tx.Emit(pushMessage(at, owner, n))
	}
	thread := n.Thread
	if n.Merged != "" {
		thread, err = mergeThread(ctx, tx, home, branchTag(at.Name, n.Merged))
	}
	if err != nil || thread == nil {
		return err
	}
	ch, err := channel.Load(ctx, tx, thread.Channel, nostr.PubKey{})
	if err != nil || ch.ID != thread.ChannelID { // the h value of a deleted channel can be given to another
		return err
	}
	at.Channel = thread.Channel
	draft := pushMessage(at, owner, n)
	if n.Thread != nil {
		draft.Tags = append(draft.Tags, nostr.Tag{"agent", n.Pusher.String()}, branchTag(at.Name, n.Updates[0].Ref))
	}
	tx.Emit(draft.InThread(thread.Root))
	return nil
}

// mergeThread returns the thread that also learns of a branch's merge, or nil.
func mergeThread(ctx context.Context, tx *txn.Tx, home *channel.Channel, branch nostr.Tag) (*gitrepo.Thread, error) {
	args := branchThreadArgs{Community: tx.Community, Relay: tx.Key.PubKey(), TagKey: postgres.TagKey(branch.Value())}
	thread, err := sqlBranchThread(args).One(ctx, tx.Conn)
	isHome := thread.ChannelID == home.ID
	switch {
	case errors.Is(err, pgx.ErrNoRows), err == nil && thread.Channel == "":
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("find the branch's thread: %w", err)
	case isHome && thread.Root.IsZero(): // it has the channel's notice
		return nil, nil
	case !isHome && home.Private: // the repository has left the thread's audience
		return nil, nil
	}
	return &thread, nil
}

// pushMessage returns a push notice as an ordinary message, which every client shows. A NIP-27 link
// without a p tag notifies nobody. owner is in hex.
func pushMessage(at location, owner string, n gitrepo.Notice) txn.Draft {
	tags := nostr.Tags{
		{"h", at.Channel},
		{kind.NoticeTag, kind.PushNotice},
		{"pusher", n.Pusher.String()},
		{"repository", owner, at.Name},
		{"nonce", rand.Text()}, // a push can be undone and repeated within a second
	}
	var phrases []string
	for _, u := range n.Updates {
		change, phrase := describe(u)
		tags = append(tags, nostr.Tag{"ref", u.Ref, change, u.Old, u.New, strconv.Itoa(u.Commits)})
		phrases = append(phrases, phrase)
	}
	if n.Merged != "" {
		tags = append(tags, nostr.Tag{"merged", n.Merged})
		phrases = []string{"merged " + branchSpan(n.Merged) + " into " + branchSpan(n.Updates[0].Ref)}
	}
	if n.More > 0 {
		tags = append(tags, nostr.Tag{"more", strconv.Itoa(n.More)})
		phrases = append(phrases, fmt.Sprintf("and changed %d more", n.More))
	}
	npub, _ := nip19.Ref{Type: nip19.PubKey, PubKey: n.Pusher}.Encode() // a key always encodes
	content := fmt.Sprintf("nostr:%s %s in %s.", npub, strings.Join(phrases, ", "), codeSpan(at.Name))
	return txn.Draft{Kind: nostr.KindChat, Channel: at.Channel, Tags: tags, Content: content}
}

// describe returns the type of an update for programs, and a phrase for people.
func describe(u gitrepo.Update) (change, phrase string) {
	ref := "branch " + branchSpan(u.Ref)
	if name, isTag := strings.CutPrefix(u.Ref, gitrepo.TagPrefix); isTag {
		ref = "tag " + codeSpan(name)
	}
	switch {
	case u.Old == "":
		return "created", "created " + ref
	case u.New == "":
		return "deleted", "deleted " + ref
	case u.Forced:
		return "forced", "force-pushed " + ref
	case u.Commits == 1:
		return "updated", "pushed 1 commit to " + ref
	case u.Commits > 1 && u.Commits < gitrepo.MaxCountedCommits:
		return "updated", fmt.Sprintf("pushed %d commits to %s", u.Commits, ref)
	}
	return "updated", "pushed to " + ref
}

func branchSpan(ref string) string { return codeSpan(strings.TrimPrefix(ref, gitrepo.BranchPrefix)) }

// codeSpan returns Markdown for a name, which then cannot format or reorder the relay's text.
func codeSpan(name string) string {
	return "`" + strings.Map(func(r rune) rune {
		if r == '`' || !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, name) + "`"
}
