package mattermost

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"

	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/wait"
)

// collapsed selects collapsed threads, which are Mattermost's default.
const collapsed = "skipFetchThreads=false&collapsedThreads=true&collapsedThreadsExtended=false"

// peerTab makes the requests of Mattermost 12's web app. The requests that it omits would add to Mattermost's cost.
type peerTab struct {
	*browser
	server   *peer
	listener listener
	// socket is nil until start.
	socket *peerSocket

	// Only one read of a tab runs at a time, and owns these.
	visible int
	loaded  map[int]*peerChannel
}

// peerChannel is what a tab has of a channel.
type peerChannel struct {
	ids, authors []string
	// latest is the time of the latest message, in Unix milliseconds.
	latest int64
}

type postList struct {
	Order []string
	Posts map[string]struct {
		UserID   string `json:"user_id"`
		CreateAt int64  `json:"create_at"`
	}
}

func (p *peer) newTab(person int, l listener) tab {
	return &peerTab{browser: p.newBrowser(p.accounts[person]), server: p, listener: l, loaded: map[int]*peerChannel{}}
}

func (t *peerTab) close() {
	if t.socket != nil {
		t.socket.close()
	}
	t.browser.close()
}

func (t *peerTab) teamPath() string { return "/users/" + t.id + "/teams/" + t.server.team }

func (t *peerTab) channelPath(channel int) string { return "/channels/" + t.server.channels[channel] }

// prepareToWrite also loads the sidebar's categories, because the first request for them creates them.
func (t *peerTab) prepareToWrite(ctx context.Context) error {
	return t.get(t.teamPath() + "/channels/categories")(ctx)
}

// start omits the prefetching of unread channels, the pictures, the plugins and all that needs a license.
func (t *peerTab) start(ctx context.Context, channel int) (ids []string, listed int, err error) {
	var sidebar []struct{}
	stage := func(requests ...func(context.Context) error) func(context.Context) error {
		return func(ctx context.Context) error { return together(ctx, requests...) }
	}
	roles := func(names ...string) func(context.Context) error {
		return t.send(http.MethodPost, "/roles/names", names)
	}
	listChannels := func(ctx context.Context) error {
		return t.call(ctx, http.MethodGet, "/users/me/channels", nil, &sidebar)
	}
	openChannel := func(ctx context.Context) (err error) {
		if ids, err = t.open(ctx, channel); err != nil {
			return err
		}
		return together(ctx, t.send(http.MethodPost, "/users/ids", t.loaded[channel].authors), t.loadStatuses)
	}
	err = wait.Steps(ctx,
		stage(t.get("/config/client?format=old"), t.get("/license/client")),
		stage(t.get("/users/me"), t.get("/users/me/preferences"), t.get("/users/me/teams"),
			t.get("/users/me/teams/members")),
		stage(t.connect, listChannels, t.get("/users/"+t.id+"/channel_members?page=-1&per_page=60"),
			t.get("/users/me/teams/unread?include_collapsed_threads=true"), t.get("/limits/server"),
			roles("system_user", "team_user")),
		stage(openChannel, roles("channel_user"), t.get(t.teamPath()+"/channels/categories"),
			t.get(t.teamPath()+"/drafts"), t.get(t.teamPath()+"/threads?per_page=0&since=0&totalsOnly=true"),
			t.get("/teams?page=0&per_page=200&for_directory=true")))
	return ids, len(sidebar), err
}

func (t *peerTab) connect(ctx context.Context) (err error) {
	if t.socket, err = dialPeer(ctx, t.browser, t.listener); err != nil {
		return err
	}
	return t.socket.notify(ctx, "presence", object{"team_id": t.server.team})
}

func (t *peerTab) loadStatuses(ctx context.Context) error {
	return t.call(ctx, http.MethodPost, "/users/status/ids", t.loaded[t.visible].authors, nil)
}

func (t *peerTab) open(ctx context.Context, channel int) ([]string, error) {
	t.loaded[channel] = &peerChannel{}
	return t.show(ctx, channel, "/users/"+t.id+t.channelPath(channel)+"/posts/unread?limit_after=30&limit_before=30")
}

func (t *peerTab) reopen(ctx context.Context, channel int) ([]string, error) {
	return t.show(ctx, channel, fmt.Sprintf("%s/posts?since=%d", t.channelPath(channel), t.loaded[channel].latest))
}

// show switches to a channel, and adds the messages at path to those that the tab has.
func (t *peerTab) show(ctx context.Context, channel int, path string) ([]string, error) {
	t.visible = channel
	if err := t.socket.notify(ctx, "presence", object{"channel_id": t.server.channels[channel]}); err != nil {
		return nil, err
	}
	var page postList
	err := together(ctx, t.get(t.channelPath(channel)+"/stats?exclude_files_count=true"), func(ctx context.Context) error {
		if err := t.call(ctx, http.MethodGet, path+"&"+collapsed, nil, &page); err != nil {
			return err
		}
		return t.markRead(ctx, channel, "")
	})
	c := t.loaded[channel]
	c.ids = append(c.ids, page.Order...)
	for _, post := range page.Posts {
		c.latest = max(c.latest, post.CreateAt)
		if !slices.Contains(c.authors, post.UserID) {
			c.authors = append(c.authors, post.UserID)
		}
	}
	return c.ids, err
}

// scroll asks for as many messages as Apiary's app. Mattermost's own asks for 30.
func (t *peerTab) scroll(ctx context.Context, channel int, before string) ([]string, error) {
	var page postList
	query := fmt.Sprintf("before=%s&page=0&per_page=%d&%s", before, sim.PageSize, collapsed)
	err := t.call(ctx, http.MethodGet, t.channelPath(channel)+"/posts?"+query, nil, &page)
	return page.Order, err
}

func (t *peerTab) search(ctx context.Context, word string) ([]string, error) {
	query := object{
		"terms": word, "is_or_search": false, "include_deleted_channels": true, "time_zone_offset": 0,
		"page": 0, "per_page": searchPage,
	}
	path := "/teams/" + t.server.team
	var page postList
	err := together(ctx, t.send(http.MethodPost, path+"/files/search", query), func(ctx context.Context) error {
		return t.call(ctx, http.MethodPost, path+"/posts/search", query, &page)
	})
	return page.Order, err
}

// refocus omits the list of channels, which the app reloads after two minutes away.
func (t *peerTab) refocus(ctx context.Context, _ float64) error {
	return wait.Steps(ctx, t.view(""), t.view(t.server.channels[t.visible]))
}

func (t *peerTab) idleMinute(ctx context.Context) error {
	ping := func(ctx context.Context) error { return t.socket.request(ctx, "ping", nil) }
	return wait.Steps(ctx, ping, ping, t.loadStatuses)
}

func (t *peerTab) post(ctx context.Context, m message) (string, error) {
	id, err := t.create(ctx, "/posts", object{
		"channel_id": t.server.channels[m.channel], "root_id": m.root, "message": m.text, "user_id": t.id,
		"pending_post_id": t.id + ":" + rand.Text(), "file_ids": []string{}, "metadata": object{},
		"props": object{"disable_group_highlight": true},
	})
	if err != nil || t.socket == nil {
		return id, err
	}
	// The app deletes the draft when its message box empties.
	draft := "/users/me" + t.channelPath(m.channel) + "/drafts"
	if m.root != "" {
		draft += "/" + m.root
	}
	return id, t.call(ctx, http.MethodDelete, draft, nil, nil)
}

func (t *peerTab) react(ctx context.Context, _ int, id string, e emoji) error {
	return t.call(ctx, http.MethodPost, "/reactions", object{"user_id": t.id, "post_id": id, "emoji_name": e.name}, nil)
}

func (t *peerTab) reportTyping(ctx context.Context, channel int) error {
	return t.socket.request(ctx, "user_typing", object{"channel_id": t.server.channels[channel], "parent_id": ""})
}

// view reports the channel on screen, or none, and marks it as read.
func (t *peerTab) view(channelID string) func(context.Context) error {
	body := object{"channel_id": channelID, "collapsed_threads_supported": true}
	return t.send(http.MethodPost, "/channels/members/me/view", body)
}

func (t *peerTab) markRead(ctx context.Context, channel int, _ string) error {
	return t.view(t.server.channels[channel])(ctx)
}

func (t *peerTab) markAllRead(ctx context.Context, channels []int) error {
	for _, channel := range channels {
		if err := t.markRead(ctx, channel, ""); err != nil {
			return err
		}
	}
	return t.call(ctx, http.MethodPut, t.teamPath()+"/threads/read", nil, nil)
}
