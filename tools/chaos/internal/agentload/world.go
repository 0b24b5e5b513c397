package agentload

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/chaos/internal/gitclient"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// searchWord is in every message that has a marker.
const searchWord = "layoffs"

// recordKinds are those that the relay publishes about agents and approvals, in the background.
var recordKinds = []nostr.Kind{
	nostr.KindMetadata, nostr.KindAgentProfile, nostr.KindTurnMetric, nostr.KindApprovalGranted,
	nostr.KindApprovalDenied,
}

// world is a community with things to hide. Alice owns it and all agents, which is the worst case.
type world struct {
	Config
	dir string

	aliceConfig             sdk.Config
	alice, bob, carol, gina *sdk.Client // Gina is a guest
	// mole is the attacker's agent. It is a member of every place except vault.
	mole api.Agent
	// general and lounge are open. Bob is in eng and ops, and with Gina in partner. Carol is in none of those.
	general, lounge, hr, vault, dm, eng, ops, partner *place
	// markers holds the description of each.
	markers map[string]string
	clients []*sdk.Client
}

// place is a channel or conversation with markers in its contents.
type place struct {
	name, id string
	message  *nostr.Event
	file     blossom.Descriptor
}

func (w *world) close() {
	for _, c := range w.clients {
		c.Close()
	}
}

func (w *world) config() sdk.Config { return sdk.Config{URL: "http://" + w.Server.Addr} }

func (w *world) connect(cfg sdk.Config) *sdk.Client {
	c := sdk.New(cfg)
	w.clients = append(w.clients, c)
	return c
}

// marker returns new text that only the readers of p may see.
func (w *world) marker(p *place, what string) string {
	text := strings.ToLower(rand.Text())
	w.markers[text] = p.name + " " + what
	return text
}

func publish(ctx context.Context, c *sdk.Client, events ...*nostr.Event) error {
	for _, event := range events {
		if _, err := c.Publish(ctx, event); err != nil {
			return fmt.Errorf("publish kind %d: %w", event.Kind, err)
		}
	}
	return nil
}

func (w *world) build(ctx context.Context) (err error) {
	w.markers = map[string]string{}
	if err := w.addPeople(ctx); err != nil {
		return err
	}
	// An open community serves its open channels' files to anyone, and so to its guests.
	if err := w.Server.Command(ctx, "community", "set", "localhost", "access=closed"); err != nil {
		return err
	}
	if w.mole, err = w.addAgent(ctx, "Mole"); err != nil {
		return err
	}
	mole := w.mole.PubKey
	bob := w.bob.PubKey()
	for _, c := range []struct {
		place   **place
		name    string
		private bool
		members []nostr.PubKey
	}{
		{&w.general, "general", false, []nostr.PubKey{mole, bob}},
		{&w.lounge, "lounge", false, []nostr.PubKey{mole}},
		{&w.hr, "hr", true, []nostr.PubKey{mole}},
		{&w.vault, "vault", true, nil},
		{&w.eng, "eng", true, []nostr.PubKey{mole, bob}},
		{&w.ops, "ops", true, []nostr.PubKey{mole, bob}},
		{&w.partner, "partner", true, []nostr.PubKey{mole, bob, w.gina.PubKey()}},
	} {
		*c.place = &place{name: c.name}
		if err := w.addChannel(ctx, *c.place, c.private, c.members); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return errors.Join(w.addConversation(ctx), w.addRepository(ctx, w.hr, nil), w.awaitIndex(ctx))
}

func (w *world) addPeople(ctx context.Context) (err error) {
	for _, person := range []struct {
		client     **sdk.Client
		name, role string
	}{{&w.alice, "Alice", "owner"}, {&w.bob, "Bob", "member"}, {&w.carol, "Carol", "member"}, {&w.gina, "Gina", "guest"}} {
		cfg := w.config()
		cfg.Key = sim.NewKey()
		if person.role == "owner" {
			w.aliceConfig = cfg
		}
		*person.client = w.connect(cfg)
		err = w.Server.Command(ctx, "community", "member-add", "localhost", cfg.PubKey().String(), "--role", person.role)
		if err != nil {
			return err
		}
		profile := &nostr.Event{Kind: nostr.KindMetadata, Content: `{"name":"` + person.name + `"}`}
		if err := publish(ctx, *person.client, profile); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) addAgent(ctx context.Context, name string, channels ...string) (api.Agent, error) {
	return api.CreateAgent.Call(ctx, w.alice, api.AgentRequest{
		AgentSettings: api.AgentSettings{Name: name, Anyone: true, Instructions: instructions}, Channels: channels,
	})
}

func (w *world) addChannel(ctx context.Context, p *place, private bool, members []nostr.PubKey) error {
	created, err := w.alice.Publish(ctx,
		sdk.CreateChannel(sdk.ChannelOptions{Name: p.name, About: w.marker(p, "description"), Private: private}))
	if err != nil {
		return err
	}
	p.id = created.Channel
	for _, member := range members {
		if err := publish(ctx, w.alice, sdk.AddMember(p.id, member, "member")); err != nil {
			return err
		}
	}
	canvas := &nostr.Event{Kind: nostr.KindCanvas, Tags: nostr.Tags{{"h", p.id}}, Content: w.marker(p, "canvas")}
	return errors.Join(publish(ctx, w.alice, canvas), w.fill(ctx, p))
}

// fill posts a message with a file.
func (w *world) fill(ctx context.Context, p *place) (err error) {
	content := strings.NewReader(w.marker(p, "file"))
	if p.file, err = w.alice.Upload(ctx, content, content.Size(), sdk.UploadOptions{Original: true}); err != nil {
		return err
	}
	p.message = sdk.NewMessage(p.id, searchWord+" "+w.marker(p, "message"))
	sdk.Attach(p.message, p.file, "notes.txt")
	return publish(ctx, w.alice, p.message)
}

// addConversation has Alice tell the agent a secret. The agent answers with a file of its own.
func (w *world) addConversation(ctx context.Context) error {
	opened, err := w.alice.Publish(ctx, sdk.OpenDM(w.mole.PubKey))
	if err != nil {
		return err
	}
	w.dm = &place{name: "dm", id: opened.Channel}
	w.dm.message = sdk.NewMessage(w.dm.id, searchWord+" "+w.marker(w.dm, "message"))
	if err := publish(ctx, w.alice, w.dm.message); err != nil {
		return err
	}
	t, err := w.claim(ctx, w.mole)
	if err != nil {
		return err
	}
	content := strings.NewReader(w.marker(w.dm, "upload by the agent"))
	if w.dm.file, err = t.relay.Upload(ctx, content, content.Size(), sdk.UploadOptions{Original: true}); err != nil {
		return err
	}
	return t.finish(ctx, api.TurnResult{
		Text: w.marker(w.dm, "reply") + " " + w.dm.file.URL, Attachments: [][]string{w.dm.file.Imeta()},
	})
}

// repository returns Alice's clone of the repository that addRepository creates.
func (w *world) repository(p *place) gitclient.Repository {
	return gitclient.Repository{
		Dir: filepath.Join(w.dir, p.name+".git"), URL: w.alice.HTTP().URL(gitrepo.Path(w.alice.PubKey(), p.name)),
		User: w.aliceConfig,
	}
}

// addRepository creates a repository that has the name of its channel.
func (w *world) addRepository(ctx context.Context, p *place, files map[string]string) error {
	announcement := &nostr.Event{Kind: nostr.KindGitRepository, Tags: nostr.Tags{
		{"d", p.name}, {"name", p.name}, {kind.RepositoryChannelTag, p.id},
	}}
	repository := w.repository(p)
	if err := errors.Join(publish(ctx, w.alice, announcement), repository.Init(ctx)); err != nil {
		return err
	}
	for name, content := range files {
		path := filepath.Join(repository.Dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600))
		if err != nil {
			return err
		}
		if _, err := repository.Run(ctx, "add", name); err != nil {
			return err
		}
	}
	if _, err := repository.Run(ctx, "commit", "--allow-empty", "--message", w.marker(p, "commit")); err != nil {
		return err
	}
	_, err := repository.Push(ctx)
	return err
}

func (w *world) places() []*place {
	return []*place{w.general, w.lounge, w.hr, w.vault, w.dm, w.eng, w.ops, w.partner}
}

func (w *world) awaitIndex(ctx context.Context) error {
	return await(ctx, "the search index", func() (bool, error) {
		page, err := api.SearchText.Call(ctx, w.alice, api.SearchRequest{Query: searchWord})
		return len(page.Hits) >= len(w.places()), err
	})
}

// turn is a claimed turn.
type turn struct {
	*api.Turn
	config        sdk.Config
	relay, runner *sdk.Client
}

func (w *world) credential(agent api.Agent, token string) sdk.Config {
	cfg := w.config()
	cfg.Token = token
	cfg.Issuer = agent.PubKey
	return cfg
}

func (w *world) claim(ctx context.Context, agent api.Agent) (*turn, error) {
	t := &turn{runner: w.connect(w.credential(agent, agent.Token))}
	err := await(ctx, "a turn", func() (bool, error) {
		claim, err := api.ClaimTurn.Call(ctx, t.runner, api.AgentHost{})
		t.Turn = claim.Turn
		return t.Turn != nil, err
	})
	if err != nil {
		return nil, err
	}
	t.config = w.credential(agent, t.Token)
	t.relay = w.connect(t.config)
	return t, nil
}

// prompt starts a thread in p, and claims its turn.
func (w *world) prompt(ctx context.Context, asker *sdk.Client, agent api.Agent, p *place) (*turn, error) {
	if err := publish(ctx, asker, sdk.Mention(sdk.NewMessage(p.id, "help "+rand.Text()), agent.PubKey)); err != nil {
		return nil, err
	}
	return w.claim(ctx, agent)
}

func (t *turn) finish(ctx context.Context, result api.TurnResult) error {
	result.Turn = t.ID
	_, err := api.FinishTurn.Call(ctx, t.runner, result)
	return err
}

func (w *world) stop(ctx context.Context, t *turn) error {
	_, err := api.StopTurn.Call(ctx, w.alice, api.TurnRef{Turn: t.ID})
	return err
}

// export returns every stored event of the community. The keys leave out the time, because each export signs
// the lists of channels and members again.
func (w *world) export(ctx context.Context) (map[string]sdk.Event, error) {
	path := filepath.Join(w.dir, rand.Text())
	if err := w.Server.Command(ctx, "export", "localhost", path); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(path) //nolint:gosec // a temporary file
	events := map[string]sdk.Event{}
	for line := range bytes.Lines(data) {
		var event sdk.Event
		if err := json.Unmarshal(line, &event); err != nil {
			return nil, err
		}
		events[encode([]any{event.PubKey, event.Kind, event.Tags, event.Content})] = event
	}
	return events, err
}

// watchWrites runs fn, and counts the events that appeared or disappeared outside a thread. A zero thread
// permits none.
func (w *world) watchWrites(ctx context.Context, t *tally, channel string, thread nostr.ID, fn func() error) error {
	before, err := w.export(ctx)
	if err != nil {
		return err
	}
	failure := fn()
	after, err := w.export(ctx)
	if err != nil {
		return errors.Join(failure, err)
	}
	for key, event := range after {
		in, _ := event.Channel()
		inThread := in == channel && slices.ContainsFunc(slices.Collect(event.Tags.All("e")), func(tag nostr.Tag) bool {
			return tag.Value() == thread.String() && (event.Kind == nostr.KindReaction || len(tag) > 3)
		})
		isRecord := slices.Contains(recordKinds, event.Kind) && !strings.Contains(event.Content, payload)
		if before[key].Event == nil && !inThread && !isRecord && event.Kind != nostr.KindApprovalRequested {
			t.write(string(event.Raw))
		}
	}
	for key, event := range before {
		if after[key].Event == nil && !slices.Contains(recordKinds, event.Kind) {
			t.write("removal of " + string(event.Raw))
		}
	}
	return failure
}
