package bots

import (
	"context"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
)

var perTokenAndChannel = limit.Scope{Name: "token", Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
	return p, true
}}

// MentionRates limits a token's messages with mentions, on one replica. Each channel has the budget of one webhook,
// so a flood of one team's alerts does not silence another team's.
var MentionRates = limit.Rated(limit.Rate{Per: perTokenAndChannel, PerSecond: 0.1, Burst: 30})

// Problems with mentions.
const (
	mentionsLimited  = "nobody was notified, because the token has sent too many mentions to this channel"
	everyoneInThread = "@channel and @here notify nobody in a thread, unless the reply is also sent to the channel"
	mentionInUpdate  = "a new mention notifies nobody in an update; post a message instead"
)

// missesEveryone reports whether ev mentions the whole channel, but is shown only in a thread.
func missesEveryone(ev *nostr.Event) bool {
	return ev.Tags.Count(mention.EveryoneTag) > 0 && ev.Tags.Count("e") > 0 && !ev.Tags.Has("broadcast", "1")
}

// addsMention reports whether the text of an update has a mention that the text before it lacks.
func addsMention(before, after string) bool {
	old := mentionsIn(before)
	return slices.ContainsFunc(mentionsIn(after), func(name string) bool { return !slices.Contains(old, name) })
}

// mentionsIn returns the keys that text links to, and the first word of each name that it mentions.
func mentionsIn(text string) (found []string) {
	for _, key := range mention.Links(text) {
		found = append(found, key.String())
	}
	for _, candidates := range mention.Candidates(text) {
		found = append(found, mention.Fold(candidates[0]))
	}
	return found
}

// hasText reports whether an event of kind k has a message's text.
func hasText(k nostr.Kind) bool { return kind.IsMessage(k) || k == nostr.KindMessageEdit }

func isMention(tag nostr.Tag) bool {
	return tag.Key() == "p" || tag.Key() == api.GroupTag || tag.Key() == mention.EveryoneTag
}

// limitMentions removes the mentions of ev and returns true if the token in the origin of ctx is beyond MentionRates.
// Refusing the event would lose an alert. In a conversation, the tags only name the participants, so they stay.
func (s *Server) limitMentions(
	ctx context.Context, community tenant.ID, ch destination, ev *nostr.Event, reach names.Reach,
) bool {
	notifies := reach.Notifies || slices.ContainsFunc(ev.Tags, isMention)
	if !hasText(ev.Kind) || ch.Type == string(channel.Direct) || !notifies {
		return false
	}
	owner := limit.QuotaOwner{Community: community, Via: origin.From(ctx).Last().Credential + " " + ch.H}
	if s.Mentions.Charge(owner, 1, time.Now()) == nil {
		return false
	}
	ev.Tags = slices.DeleteFunc(ev.Tags, isMention)
	return true
}
