package load

import (
	"context"
	"slices"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// The methods in this file are single steps for scripted scenarios. They act on the first private
// channel, which must have a subscriber and no churners.

func (l *Load) firstPrivate() (*topic, *subscriber) {
	i := slices.IndexFunc(l.topics, func(t *topic) bool { return t.private })
	return l.topics[i], l.subscribers[i]
}

// PublishOne publishes one message, with the same retries as Run.
func (l *Load) PublishOne(ctx context.Context) error {
	t, _ := l.firstPrivate()
	return l.publish(ctx, l.owner, t, t.kind(), "event "+strconv.FormatInt(l.published.Add(1), 10))
}

// AddIdleMember adds a member that never connects.
func (l *Load) AddIdleMember(ctx context.Context) error {
	t, _ := l.firstPrivate()
	return l.owner.publish(ctx, l.sign(nostr.KindPutUser, t, "", nostr.Tag{"p", sim.NewKey().PubKey().String()}))
}

// RemoveSubscriber removes a member that has an open subscription.
func (l *Load) RemoveSubscriber(ctx context.Context) error {
	t, s := l.firstPrivate()
	return l.setMember(ctx, t, s, false)
}
