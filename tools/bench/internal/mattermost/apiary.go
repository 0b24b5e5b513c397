package mattermost

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/wait"
)

const (
	host = "company.localhost"
	// peoplePerEvent is the number of people whom one event adds to a channel.
	peoplePerEvent = 50
	// maxUnreadPages bounds markAllRead.
	maxUnreadPages = 100
)

// apiary is the all-in-one.
type apiary struct {
	*local.Server
	link *link
	// keys and tokens are by person.
	keys   []*nostr.SecretKey
	tokens []string
}

// channelID has the length of the UUIDs that the app gives to channels.
func channelID(channel int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", channel) }

func (a *apiary) userID(person int) string { return a.keys[person].PubKey().String() }

func (a *apiary) newUser(key *nostr.SecretKey) *sim.User {
	_, port, _ := net.SplitHostPort(a.Addr)
	return sim.NewUser(client.Config{
		URL: "ws://" + net.JoinHostPort(host, port), Addr: a.Addr, Key: key,
		DialContext: a.link.dial, Transport: a.link.transport(),
	})
}

func (a *apiary) populate(ctx context.Context, c *company) error {
	owner := a.newUser(sim.NewKey())
	defer owner.Close()
	if err := a.Command(ctx, "community", "create", host, "--owner", owner.Config.PubKey().String()); err != nil {
		return err
	}
	if err := wait.For(ctx, time.Second, time.Minute, func() error { return owner.Connect(ctx) }); err != nil {
		return err
	}
	apps := make([]*sim.Web, c.people)
	for person := range apps {
		a.keys = append(a.keys, sim.NewKey())
		apps[person] = sim.NewWeb(a.newUser(a.keys[person]))
		defer apps[person].Close()
	}
	a.tokens = make([]string, c.people)
	err := forEach(ctx, c.people, seedWidth, func(ctx context.Context, person int) error {
		app := apps[person]
		if _, err := owner.Publish(ctx, nostr.KindRelayAddMember, "", nostr.Tag{"p", a.userID(person)}); err != nil {
			return err
		}
		if err := wait.Steps(ctx, app.StartSession, app.Connect); err != nil {
			return err
		}
		a.tokens[person] = app.Token()
		profile := fmt.Sprintf(`{"name":%q,"display_name":"Person %d"}`, userName(person), person)
		_, err := app.Publish(ctx, nostr.KindMetadata, profile)
		return err
	})
	if err != nil {
		return err
	}
	return forEach(ctx, channels, 4, func(ctx context.Context, channel int) error {
		return a.createChannel(ctx, apps[c.members[channel][0]], channel, c.members[channel][1:])
	})
}

func (a *apiary) createChannel(ctx context.Context, creator *sim.Web, channel int, others []int) error {
	id := channelID(channel)
	create := sdk.CreateChannel(sdk.ChannelOptions{ID: id, Name: channelName(channel), Private: isPrivate(channel)})
	if _, err := creator.Publish(ctx, create.Kind, "", create.Tags...); err != nil {
		return err
	}
	for people := range slices.Chunk(others, peoplePerEvent) {
		tags := nostr.Tags{{"h", id}}
		for _, person := range people {
			tags = append(tags, nostr.Tag{"p", a.userID(person)})
		}
		if _, err := creator.Publish(ctx, nostr.KindPutUser, "", tags...); err != nil {
			return err
		}
	}
	return nil
}

// apiaryTab leaves the requests to the load generator's model of the web app.
type apiaryTab struct {
	server *apiary
	app    *sim.Web
	// started is true once the tab has loaded. It then knows all names, like a tab of Mattermost.
	started atomic.Bool
}

func (a *apiary) newTab(person int, l listener) tab {
	t := &apiaryTab{server: a, app: sim.NewWeb(a.newUser(a.keys[person]))}
	t.app.UseToken(a.tokens[person])
	t.app.Knows = func(string) bool { return t.started.Load() }
	if l != nil {
		t.app.Follow = func(sub *sim.Subscription, _ []string) {
			sub.OnEvent = func(frame wire.RelayFrame, _ bool) { relay(frame.RawEvent, l) }
		}
	}
	return t
}

func relay(raw []byte, l listener) {
	event, err := wire.DecodeEvent(raw, wire.DefaultLimits())
	if err != nil {
		return // it counts as lost
	}
	switch author := event.PubKey.String(); event.Kind {
	case nostr.KindChat:
		l(author, event.Content)
	case nostr.KindReaction:
		target, _ := event.Tags.First("e")
		l(author, reactionTo(target))
	case nostr.KindTyping:
		l(author, typing)
	default:
	}
}

func (t *apiaryTab) close() { t.app.Close() }

func (t *apiaryTab) prepareToWrite(ctx context.Context) error { return t.app.Connect(ctx) }

func (t *apiaryTab) start(ctx context.Context, channel int) (ids []string, listed int, err error) {
	if err := wait.Steps(ctx, t.app.Connect, t.app.Start); err != nil {
		return nil, 0, err
	}
	ids, err = t.open(ctx, channel)
	t.started.Store(true)
	return ids, len(t.app.Channels), err
}

func (t *apiaryTab) open(ctx context.Context, channel int) ([]string, error) {
	ids, err := t.app.Visit(ctx, channelID(channel))
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	return ids, t.markRead(ctx, channel, ids[len(ids)-1])
}

func (t *apiaryTab) reopen(ctx context.Context, channel int) ([]string, error) {
	return t.app.Visit(ctx, channelID(channel))
}

func (t *apiaryTab) scroll(ctx context.Context, channel int, before string) ([]string, error) {
	return t.app.ScrollBack(ctx, channelID(channel), before)
}

func (t *apiaryTab) search(ctx context.Context, word string) (ids []string, err error) {
	kinds := append(slices.Clone(sim.MessageKinds), int(nostr.KindCanvas))
	request := object{"query": word, "sort": "relevance", "prefix": true, "kinds": kinds}
	var page struct {
		Hits []struct{ Event struct{ ID string } }
	}
	err = t.app.Call(ctx, http.MethodPost, api.SearchText.Route.Path(), request, &page)
	for _, hit := range page.Hits {
		ids = append(ids, hit.Event.ID)
	}
	return ids, err
}

func (t *apiaryTab) refocus(ctx context.Context, phase float64) error {
	t.app.Age(phase, time.Hour/returnsPerHour)
	return t.app.Return(ctx)
}

// idleMinute is that of a person who gets push or email. For others, the app sends nothing.
func (t *apiaryTab) idleMinute(ctx context.Context) error { return t.app.ReportActivity(ctx, true) }

func (t *apiaryTab) publish(
	ctx context.Context, kind nostr.Kind, channel int, content string, tags ...nostr.Tag,
) (string, error) {
	id, err := t.app.Publish(ctx, kind, content, append(nostr.Tags{{"h", channelID(channel)}}, tags...)...)
	return id.String(), err
}

func (t *apiaryTab) post(ctx context.Context, m message) (string, error) {
	tags := nostr.Tags{{"syntax", "chat"}}
	if m.root != "" {
		tags = append(tags, nostr.ReplyTag(m.root))
	}
	if m.mention != nobody {
		tags = append(tags, nostr.Tag{"p", t.server.userID(m.mention)})
	}
	return t.publish(ctx, nostr.KindChat, m.channel, m.text, tags...)
}

func (t *apiaryTab) react(ctx context.Context, channel int, id string, e emoji) error {
	_, err := t.publish(ctx, nostr.KindReaction, channel, e.character, nostr.Tag{"e", id})
	return err
}

func (t *apiaryTab) reportTyping(ctx context.Context, channel int) error {
	_, err := t.publish(ctx, nostr.KindTyping, channel, "", sim.Nonce())
	return err
}

func (t *apiaryTab) markRead(ctx context.Context, channel int, id string) error {
	message, err := nostr.ParseID(id)
	if err != nil {
		return err
	}
	return t.app.MarkRead(ctx, channelID(channel), message)
}

func (t *apiaryTab) markAllRead(ctx context.Context, _ []int) error {
	for range maxUnreadPages {
		unread, err := api.GetUnread.Call(ctx, t.app, api.UnreadQuery{})
		timelines := slices.Concat(unread.Channels, unread.Threads)
		if err != nil || len(timelines) == 0 {
			return err
		}
		var update api.ReadUpdate
		for _, u := range timelines[:min(len(timelines), api.MaxMarks)] {
			update.Marks = append(update.Marks, api.Mark{Timeline: u.Timeline})
		}
		if _, err := api.MarkRead.Call(ctx, t.app, update); err != nil {
			return err
		}
	}
	return errors.New("messages stay unread after they were marked")
}
