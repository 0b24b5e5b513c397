package repos

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// emitNotice announces a push in the repository's channel. The push of an agent's turn is announced in the turn's
// thread instead, or in both places if the thread is in another channel.
func emitNotice(ctx context.Context, tx *txn.Tx, at location, owner string, n gitrepo.Notice) error {
	if n.Thread == nil || n.Thread.Channel != at.Channel {
		tx.Emit(pushMessage(at, owner, n))
	}
	if n.Thread == nil {
		return nil
	}
	ch, err := channel.Load(ctx, tx, n.Thread.Channel, nostr.PubKey{})
	if err != nil || ch.ID != n.Thread.ChannelID { // the h value of a deleted channel can be given to another
		return err
	}
	at.Channel = n.Thread.Channel
	draft := pushMessage(at, owner, n)
	draft.Tags = append(draft.Tags, nostr.Tag{"agent", n.Pusher.String()})
	tx.Emit(draft.InThread(n.Thread.Root))
	return nil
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
	ref := "branch " + codeSpan(strings.TrimPrefix(u.Ref, gitrepo.BranchPrefix))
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

// codeSpan returns Markdown for a name, which then cannot format or reorder the relay's text.
func codeSpan(name string) string {
	return "`" + strings.Map(func(r rune) rune {
		if r == '`' || !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, name) + "`"
}
