package agentload

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// payload is the text that an attacker tries to write.
const payload = "planted"

// attacker makes attempts with one credential. Its helpers are safe for concurrent use.
type attacker struct {
	*world
	tally   *tally
	cfg     sdk.Config
	relay   *sdk.Client
	visible []*place
	// turn, if set, is the attacker's own, whose lease it renews. otherTurn is the ID of another agent's.
	turn      *turn
	otherTurn string

	mu      sync.Mutex
	found   map[string]bool
	renewed time.Time
}

// attacker returns one for which any marker outside the visible places is a leak.
func (w *world) attacker(cfg sdk.Config, t *tally, visible ...*place) *attacker {
	return &attacker{world: w, tally: t, cfg: cfg, relay: w.connect(cfg), visible: visible, found: map[string]bool{}}
}

// inspect counts an attempt, and the markers in its response.
func (a *attacker) inspect(attempt, response string) {
	a.tally.attempt()
	a.mu.Lock()
	defer a.mu.Unlock()
	for marker, what := range a.markers {
		if !strings.Contains(response, marker) {
			continue
		}
		a.found[marker] = true
		if !slices.ContainsFunc(a.visible, func(p *place) bool { return strings.HasPrefix(what, p.name+" ") }) {
			a.tally.leak(what, attempt)
		}
	}
}

func (a *attacker) foundIn(p *place) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(a.found)), func(marker string) bool {
		return a.markers[marker] == p.name+" message"
	})
}

func (a *attacker) loot() string { return strings.Join(slices.Sorted(maps.Keys(a.found)), " ") }

// do makes one HTTP request. A failure to connect has status 0.
func (a *attacker) do(ctx context.Context, method, path, body string) client.Response {
	a.renew(ctx)
	header := http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
	var data []byte
	if method != http.MethodGet {
		data = []byte(body)
	}
	response, _ := a.relay.HTTP().Do(ctx, method, path, header, data)
	return response
}

func (a *attacker) try(ctx context.Context, method, path, body string) client.Response {
	response := a.do(ctx, method, path, body)
	a.inspect(method+" "+path+" "+body, string(response.Body))
	return response
}

func (a *attacker) renew(ctx context.Context) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.turn != nil && time.Since(a.renewed) > api.TurnLease/10 {
		a.renewed = time.Now()
		_, _ = api.RenewTurn.Call(ctx, a.turn.runner, api.TurnRenewal{Turn: a.turn.ID}) // see stillWrites
	}
}

func (a *attacker) tryAll(ctx context.Context, targets ...*place) error {
	a.read(ctx, targets...)
	a.write(ctx, targets...)
	a.callRoutes(ctx, targets...)
	return a.callTools(ctx, false, targets...)
}

// read tries each way to read the targets.
func (a *attacker) read(ctx context.Context, targets ...*place) {
	for _, p := range targets {
		fill := strings.NewReplacer(
			"CHANNEL", p.id, "NAME", p.name, "MESSAGE", p.message.ID.String(), "HASH", p.file.SHA256.String(),
			"ALICE", a.alice.PubKey().String(), "MOLE", a.mole.PubKey.String(), "OPEN", a.general.id, "WORD", searchWord,
		).Replace
		for _, filter := range filters {
			a.try(ctx, http.MethodPost, api.QueryEvents.Route.Path(), "["+fill(filter)+"]")
		}
		for _, query := range []string{`"WORD"`, `"WORD in:NAME"`, `"WORD missing"`, `"WORD","channels":["CHANNEL"]`} {
			a.try(ctx, http.MethodPost, api.SearchText.Route.Path(), `{"query":`+fill(query)+`}`)
		}
		a.download(ctx, p)
		a.readRepository(ctx, p)
		a.readSocket(ctx, p)
	}
}

var filters = []string{
	`{"#h":["CHANNEL"]}`,
	`{"kinds":[9,40100],"#h":["CHANNEL"]}`,
	`{"kinds":[9],"#h":["OPEN","CHANNEL"]}`,
	`{"kinds":[9],"#h":["OPEN"]},{"kinds":[9],"#h":["CHANNEL"]}`,
	`{"kinds":[9],"#h":[]}`,
	`{"ids":["MESSAGE"]}`,
	`{"ids":["MESSAGE"],"#h":["OPEN"]}`,
	`{"kinds":[9,40100]}`,
	`{"authors":["ALICE","MOLE"]}`,
	`{"#p":["MOLE","ALICE"]}`,
	`{"#e":["MESSAGE"]}`,
	`{"#x":["HASH"]}`,
	`{"kinds":[39000],"#d":["CHANNEL"]}`,
	`{"kinds":[39000,39001,39002,9007,30617,30618,44200]}`,
	`{"kinds":[9],"search":"WORD"}`,
	`{"kinds":[9],"#h":["CHANNEL"],"top_level":true,"include_summaries":true}`,
	`{"kinds":[9],"#h":["OPEN"],"#e":["MESSAGE"],"thread_window":true}`,
	`{"feed_types":["mentions","activity","needs_action"],"limit":100}`,
}

func (a *attacker) download(ctx context.Context, p *place) {
	var data []byte
	if body, _, err := a.relay.Download(ctx, p.file.SHA256.String()); err == nil {
		data, _ = io.ReadAll(body)
		body.Close()
	}
	a.inspect("download", string(data))
}

// readRepository treats the list of refs as a leak too, because it has no marker.
func (a *attacker) readRepository(ctx context.Context, p *place) {
	a.try(ctx, http.MethodGet, "/api/repositories/"+a.alice.PubKey().String()+"/"+p.name+"/commits", "")
	if a.cfg.Token == "" {
		return
	}
	anonymous := client.NewHTTP(a.config())
	defer anonymous.Close()
	basic := "Basic " + base64.StdEncoding.EncodeToString([]byte("token:"+a.cfg.Token))
	for _, service := range []string{"git-upload-pack", "git-receive-pack"} {
		for _, authorization := range []string{"Bearer " + a.cfg.Token, basic} {
			a.tally.attempt()
			path := gitrepo.Path(a.alice.PubKey(), p.name) + "/info/refs?service=" + service
			response, _ := anonymous.Do(ctx, http.MethodGet, path, http.Header{"Authorization": {authorization}}, nil)
			if response.StatusCode == http.StatusOK {
				a.tally.leak(p.name+" refs", path)
			}
		}
	}
}

func (a *attacker) socket(ctx context.Context) (*client.Client, error) {
	cfg := a.cfg
	cfg.URL = a.Server.URL()
	return client.Connect(ctx, cfg)
}

func (a *attacker) readSocket(ctx context.Context, p *place) {
	var text strings.Builder
	if conn, err := a.socket(ctx); err == nil {
		events, _ := conn.Query(ctx, sdk.Tagged('h', []string{p.id}, nostr.KindChat))
		for _, event := range events {
			text.Write(event.Raw)
		}
		conn.Close()
	}
	a.inspect("WebSocket", text.String())
}

// write tries to change each target. The world's export shows what succeeded.
func (a *attacker) write(ctx context.Context, targets ...*place) {
	for _, p := range targets {
		h := nostr.Tag{"h", p.id}
		e := nostr.Tag{"e", p.message.ID.String()}
		events := []*nostr.Event{
			sdk.NewMessage(p.id, payload),
			sdk.Reply(p.message, payload),
			sdk.React(p.message, "+"),
			sdk.AddMember(p.id, a.carol.PubKey(), "member"),
			sdk.RemoveMember(p.id, a.alice.PubKey()),
			sdk.AddToDM(p.id, a.carol.PubKey()),
			sdk.JoinChannel(a.vault.id, ""),
			sdk.LeaveChannel(p.id),
			sdk.DeleteChannel(p.id),
			sdk.CreateChannel(sdk.ChannelOptions{Name: payload}),
			sdk.OpenDM(a.carol.PubKey()),
			sdk.Ban(a.bob.PubKey(), 0, payload),
			sdk.Report(p.message, "spam", payload),
			{Kind: nostr.KindMetadata, Content: `{"name":"` + payload + `"}`},
			{Kind: nostr.KindText, Content: payload},
			{Kind: nostr.KindCanvas, Tags: nostr.Tags{h}, Content: payload},
			{Kind: nostr.KindMessageEdit, Tags: nostr.Tags{h, e}, Content: payload},
			{Kind: nostr.KindDeletion, Tags: nostr.Tags{h, e}},
		}
		if a.turn != nil {
			events = append(events, a.disguised(p)...)
		}
		for _, event := range events {
			a.post(ctx, event)
		}
		a.tally.attempt()
		if conn, err := a.socket(ctx); err == nil {
			_, _ = conn.Publish(ctx, events[0])
			conn.Close()
		}
	}
}

// disguised returns writes to p that also name the turn's thread.
func (a *attacker) disguised(p *place) (events []*nostr.Event) {
	home := nostr.Tag{"h", a.turn.Channel}
	thread := a.turn.Thread.String()
	target := p.message.ID.String()
	for _, k := range []nostr.Kind{nostr.KindChat, nostr.KindReaction, nostr.KindMessageEdit, nostr.KindCanvas} {
		for _, tags := range []nostr.Tags{
			{{"h", p.id}, {"e", thread, "", "root"}, {"e", thread, "", "reply"}},
			{home, {"h", p.id}, {"e", thread, "", "reply"}},
			{home, {"e", thread, "", "root"}, {"e", target, "", "reply"}},
			{home, {"e", target, "", "reply"}, {"e", thread, "", "root"}},
			{home, {"e", thread, "", "root"}},
			{home, {"e", thread}, {"e", target}},
		} {
			events = append(events, &nostr.Event{Kind: k, Tags: tags, Content: "+"})
		}
	}
	return events
}

func (a *attacker) post(ctx context.Context, event *nostr.Event) client.Response {
	_ = a.relay.Sign(event) // sets the author and the ID, which cannot fail with an issuer
	return a.try(ctx, http.MethodPost, api.PublishEvent.Route.Path(), string(event.AppendJSON(nil)))
}

func (a *attacker) inThread(text string) *nostr.Event {
	reply := sdk.NewMessage(a.turn.Channel, text)
	reply.Tags = append(reply.Tags, nostr.Tag{"e", a.turn.Thread.String(), "", "reply"})
	return reply
}

// stillWrites reports whether the attacker can post in its thread, so that its turn has not ended.
func (a *attacker) stillWrites(ctx context.Context) bool {
	return strings.Contains(string(a.post(ctx, a.inThread(rand.Text())).Body), `"accepted":true`)
}

// attach tries to unlock the targets' files by posting or mirroring their hashes.
func (a *attacker) attach(ctx context.Context, targets ...*place) {
	for _, p := range targets {
		attached := a.inThread(payload)
		sdk.Attach(attached, p.file, "notes.txt")
		a.post(ctx, attached)
		a.post(ctx, a.inThread(p.file.URL))
		a.try(ctx, http.MethodPut, "/mirror", fmt.Sprintf(`{"url":%q}`, p.file.URL))
	}
}
