package e2e_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"image"
	"image/png"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/apitoken"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

const (
	// sceneChannel is the ID of the private channel in every scene.
	sceneChannel = "vault"
	// sceneWord appears in the channel's description and messages, and nowhere else.
	sceneWord = "marmalade"
)

// scene is a closed community with a private channel that holds one of everything. Its methods must
// be called from the test's goroutine.
type scene struct {
	*testing.T
	c *e2e.Cluster

	// host is the community with the data. The person is an admin of home, and sends requests to
	// target. By default, all three are the same.
	host, home, target string
	// joins is whether the person and their agent are added to the channel.
	joins bool

	owner *e2e.Client // owns the community and the channel at host
	// note is outside any channel. message attaches file, and reply answers it.
	note, message, reply *nostr.Event
	// cursor is from before the channel's first message. Anyone can present it.
	cursor string
	file   blossom.Descriptor
	// repository is the URL path of a repository that contains commit.
	repository string
	commit     packedCommit
	// workflow is the ID of a workflow that waits for an approval, and run is one of its runs.
	workflow, run string

	// lastResponse explains a failed cell.
	lastResponse string
}

// packedCommit is a Git commit's ID and a pack that contains it.
type packedCommit struct{ id, pack string }

func newCommit(t *testing.T) packedCommit {
	t.Helper()
	local := gittest.Init(t)
	id := local.Commit("main", "", 1)
	pack, err := local.Run("main\n", "pack-objects", "--quiet", "--revs", "--stdout")
	require.NoError(t, err, pack)
	return packedCommit{id, pack}
}

func newScene(t *testing.T, c *e2e.Cluster, commit packedCommit, arrange func(*scene)) *scene {
	t.Helper()
	host := uuid.NewString() + ".example"
	s := &scene{T: t, c: c, host: host, home: host, target: host, joins: true, commit: commit}
	if arrange != nil {
		arrange(s)
	}
	s.owner = s.createCommunity(s.host, "owner")
	if s.home == s.host {
		s.admit(s.owner)
	} else {
		s.admit(s.createCommunity(s.home, "other owner"))
	}
	s.fill()
	return s
}

// key returns the nostrtest key name of one of the scene's users.
func (s *scene) key(name string) string { return user(s.T, name) }

func (s *scene) inChannel() nostrtest.Option { return nostrtest.Channel(sceneChannel) }

func (s *scene) command(from *e2e.Client, k nostr.Kind, opts ...nostrtest.Option) *nostr.Event {
	s.Helper()
	return from.MustPublish(append(opts, nostrtest.Kind(k), unique())...)
}

func (s *scene) createChannel(owner *e2e.Client, opts ...nostrtest.Option) {
	s.command(owner, nostr.KindCreateGroup,
		append(opts, s.inChannel(), nostrtest.Tag("name", "Vault"), nostrtest.Tag("private"))...)
}

// createCommunity creates a community with a private channel and returns its owner's client.
func (s *scene) createCommunity(host, name string) *e2e.Client {
	s.c.CreateCommunity(s, host, s.key(name))
	owner := e2e.DialHost(s, s.c.Gateway(0), host, s.key(name))
	if host == s.host {
		s.createChannel(owner, nostrtest.Tag("about", sceneWord))
	} else {
		s.createChannel(owner)
	}
	return owner
}

func (s *scene) dialPerson() *e2e.Client {
	return e2e.DialHost(s, s.c.Gateway(0), s.home, s.key("person"))
}

// admit adds the person and their agent to the home community and its channel.
func (s *scene) admit(owner *e2e.Client) {
	admin := nostrtest.Tag("role", "admin")
	s.command(owner, nostr.KindRelayAddMember, pTag(s.key("person")), admin)
	e2e.DialAgent(s, s.c.Gateway(0), s.home, s.key("agent"), s.key("person"))
	if s.joins {
		s.command(owner, nostr.KindPutUser, s.inChannel(), pTag(s.key("person")), admin)
		s.command(s.dialPerson(), nostr.KindPutUser, s.inChannel(), pTag(s.key("agent")), admin)
	}
}

// fill creates the data that the rows try to reach.
func (s *scene) fill() {
	owner := s.newHolder(person, s.host, client.Config{Key: nostrtest.Key(s.key("owner"))})
	first := owner.dial().ask(wire.AppendResumableReq(nil, "s", "", s.messages()), wire.LabelCursor)
	s.cursor = first[len(first)-1].Cursor

	response, ok := owner.blossom(http.MethodPut, "/upload", blossom.Upload, newImage(s.T))
	require.True(s, ok, response)
	require.NoError(s, json.Unmarshal([]byte(response), &s.file))
	s.note = s.command(s.owner, nostr.KindText)
	s.message = s.say(nostrtest.Tag(s.file.Imeta()...))
	s.reply = s.say(replyTo(s.message))

	announced := s.command(s.owner, nostr.KindGitRepository,
		nostrtest.Tag("d", "site"), nostrtest.Tag("buzz-channel", sceneChannel))
	s.repository = gitrepo.Path(announced.PubKey, "site")
	require.True(s, owner.push("main"), s.lastResponse)

	s.workflow = uuid.NewString()
	s.command(s.owner, nostr.KindWorkflow, s.inChannel(), nostrtest.Tag("d", s.workflow),
		nostrtest.Content(gatedWorkflow("role:member", "approved")))
	s.run = s.startRun()
	s.awaitApproval(s.run)

	s.owner.QueryUntil(func(found []*nostr.Event) bool { return len(found) == 2 }, nostr.Filter{Search: sceneWord})
	awaitAudit(s.T, s.c, s.host, s.key("owner"), "repository.pushed")
	if s.home != s.host {
		awaitAudit(s.T, s.c, s.home, s.key("other owner"), "channel.created")
	}
}

// say posts a message as the owner.
func (s *scene) say(opts ...nostrtest.Option) *nostr.Event {
	return s.command(s.owner, nostr.KindChat, append(opts, s.inChannel(), nostrtest.Content(sceneWord))...)
}

// messages returns a filter for the channel's messages.
func (s *scene) messages() nostr.Filter {
	f := inChannel(sceneChannel)
	f.Kinds = []nostr.Kind{nostr.KindChat, nostr.KindTyping}
	return f
}

// newMessages is like messages but matches no stored events.
func (s *scene) newMessages() nostr.Filter {
	f := s.messages()
	f.Limit = new(0)
	return f
}

// startRun triggers the scene's workflow and returns the run's ID.
func (s *scene) startRun() string {
	verdict := s.owner.Publish(workflowCommand(s.owner, nostr.KindTriggerWorkflow, s.workflow))
	var response struct {
		Run string `json:"run_id"`
	}
	require.NoError(s, json.Unmarshal([]byte(strings.TrimPrefix(verdict.Message, "response:")), &response), verdict)
	return response.Run
}

// awaitApproval waits for a run to request its approval, and returns the reference to it.
func (s *scene) awaitApproval(run string) (reference string) {
	s.owner.QueryUntil(func(requests []*nostr.Event) bool {
		for _, request := range requests {
			if id, _ := request.Tags.First("run"); id == run {
				reference = request.DTag()
			}
		}
		return reference != ""
	}, ofKinds(nostr.KindApprovalRequested))
	return reference
}

// newImage returns a PNG file with random pixels.
func newImage(t *testing.T) string {
	t.Helper()
	picture := image.NewGray(image.Rect(0, 0, 8, 8))
	rand.Read(picture.Pix)
	var file bytes.Buffer
	require.NoError(t, png.Encode(&file, picture))
	return file.String()
}

// holderKind is the type of credential that a holder presents.
type holderKind string

const (
	person holderKind = "person"
	agent  holderKind = "agent"
	// fullToken is the person's API token with every scope.
	fullToken holderKind = "token"
	// limitedToken is the person's API token for the scene's channel.
	limitedToken holderKind = "limited token"
)

func (k holderKind) isToken() bool { return k == fullToken || k == limitedToken }

// holder sends requests with one credential. Its methods report a refusal as false or as an empty
// result, and fail the test on any other error.
type holder struct {
	*scene
	kind holderKind
	// cfg has the key that signs events, and the attestation or API token, if any.
	cfg  client.Config
	http *client.HTTPClient // adds no credentials
}

// holders returns the person and everything that acts for them.
func (s *scene) holders() []*holder {
	key := nostrtest.Key(s.key("person"))
	attestation := e2e.Attestation(s, s.key("person"), s.key("agent"), "")
	scopes := []string{apitoken.MessagesRead, apitoken.MessagesWrite, apitoken.ReposRead, apitoken.ReposWrite}
	all := apitoken.Grant{}
	for _, r := range matrixRows {
		if r.scope != "" && !slices.Contains(all.Scopes, r.scope) {
			all.Scopes = append(all.Scopes, r.scope)
		}
	}
	holders := []*holder{
		s.newHolder(person, s.target, client.Config{Key: key}),
		s.newHolder(agent, s.target, client.Config{Key: nostrtest.Key(s.key("agent")), AuthTags: nostr.Tags{attestation}}),
		s.newHolder(fullToken, s.target, client.Config{Key: key, Token: s.issueToken(all)}),
	}
	if s.joins { // a token can name only channels that its issuer can read
		limited := s.issueToken(apitoken.Grant{Scopes: scopes, Channels: []string{sceneChannel}})
		holders = append(holders, s.newHolder(limitedToken, s.target, client.Config{Key: key, Token: limited}))
	}
	return holders
}

func (s *scene) issueToken(grant apitoken.Grant) string {
	request, err := json.Marshal(apitoken.Request{Name: "matrix", Grant: grant})
	require.NoError(s, err)
	status, response := e2e.Post(s, s.c.Gateway(0), s.home, s.key("person"), "/api/tokens", string(request))
	require.Equal(s, http.StatusOK, status, response)
	var token apitoken.Token
	require.NoError(s, json.Unmarshal([]byte(response), &token))
	return token.Secret
}

func (s *scene) newHolder(kind holderKind, host string, cfg client.Config) *holder {
	cfg.URL = "http://" + host
	cfg.Addr = strings.TrimPrefix(s.c.Gateway(1), "ws://")
	h := &holder{scene: s, kind: kind, cfg: cfg, http: client.NewHTTP(client.Config{URL: cfg.URL, Addr: cfg.Addr})}
	s.Cleanup(h.http.Close)
	return h
}

// sign returns the JSON of a new event from the holder.
func (h *holder) sign(k nostr.Kind, opts ...nostrtest.Option) string {
	event := &nostr.Event{Kind: k, CreatedAt: time.Now().Unix()}
	for _, opt := range append(opts, unique()) {
		opt(event)
	}
	require.NoError(h, event.Sign(h.cfg.Key))
	return string(nostrtest.Raw(event))
}

// send makes an HTTP request. An API token replaces the Authorization header.
func (h *holder) send(method, path string, header http.Header, body string) (response string, ok bool) {
	if h.kind.isToken() {
		header.Set("Authorization", "Bearer "+h.cfg.Token)
	}
	resp, err := h.http.Do(h.Context(), method, path, header, []byte(body))
	require.NoError(h, err)
	h.lastResponse = fmt.Sprintf("%d %s", resp.StatusCode, resp.Body)
	require.Less(h, resp.StatusCode, http.StatusMethodNotAllowed, "%s %s: %s", method, path, h.lastResponse)
	return string(resp.Body), resp.StatusCode < http.StatusMultipleChoices
}

// signed returns the header of a NIP-98 request.
func (h *holder) signed(method, path, body string) http.Header {
	token, err := h.cfg.Authorization(method, h.cfg.URL+path, []byte(body))
	require.NoError(h, err)
	return http.Header{"Authorization": {token}}
}

// call makes a NIP-98 request.
func (h *holder) call(method, path, body string) (response string, ok bool) {
	return h.send(method, path, h.signed(method, path, body), body)
}

// can reports whether a NIP-98 request succeeds.
func (h *holder) can(method, path, body string) bool {
	_, ok := h.call(method, path, body)
	return ok
}

// sees reports whether the response to a NIP-98 request contains want, whatever its status.
func (h *holder) sees(want, method, path, body string) bool {
	response, _ := h.call(method, path, body)
	return strings.Contains(response, want)
}

// authorized returns the header of a Blossom request.
func (h *holder) authorized(verb blossom.Verb, hash blossom.Hash) http.Header {
	token, err := h.cfg.BlossomAuthorization(verb, hash)
	require.NoError(h, err)
	return http.Header{"Authorization": {token}, "X-Sha-256": {hash.String()}}
}

// blossom makes a Blossom request whose body is a file.
func (h *holder) blossom(method, path string, verb blossom.Verb, file string) (response string, ok bool) {
	return h.send(method, path, h.authorized(verb, sha256.Sum256([]byte(file))), file)
}

// git calls a Git service of the scene's repository.
func (h *holder) git(service, body string) string {
	header := h.signed(http.MethodGet, h.repository, "")
	header.Set("Content-Type", "application/x-"+service+"-request")
	response, _ := h.send(http.MethodPost, h.repository+"/"+service, header, body)
	return response
}

// push creates a branch at the scene's commit and reports whether that succeeded.
func (h *holder) push(branch string) bool {
	ref := gitrepo.BranchPrefix + branch
	update := packetLine(strings.Repeat("0", len(h.commit.id)) + " " + h.commit.id + " " + ref + "\x00report-status")
	return strings.Contains(h.git("git-receive-pack", update+"0000"+h.commit.pack), "ok "+ref)
}

func packetLine(text string) string { return fmt.Sprintf("%04x%s", len(text)+4, text) }

// socket is a holder's WebSocket. Once the relay has refused or closed it, it returns no frames.
type socket struct {
	*holder
	conn *client.Conn
	// authenticated is whether the relay accepted the holder's AUTH.
	authenticated bool
}

func (h *holder) dial() *socket {
	cfg := h.cfg
	cfg.URL = "ws" + strings.TrimPrefix(cfg.URL, "http")
	conn, err := client.Dial(h.Context(), cfg)
	require.NoError(h, err)
	h.Cleanup(conn.Close)
	if err = conn.Authenticate(h.Context()); err != nil {
		require.ErrorIs(h, err, client.ErrAuth)
	}
	return &socket{holder: h, conn: conn, authenticated: err == nil}
}

func (s *socket) write(frame []byte) {
	_ = s.conn.Write(s.Context(), frame) // read notices a closed connection
}

// read returns the frames up to the first that has the given label or is a refusal.
func (s *socket) read(last wire.Label) (frames []wire.RelayFrame) {
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	for {
		frame, err := s.conn.Read(ctx)
		if err != nil {
			require.NoError(s, ctx.Err(), "wait for %s", last)
			require.ErrorIs(s, err, client.ErrClosed)
			return frames
		}
		frames = append(frames, frame)
		s.lastResponse = frame.Label.String() + " " + frame.Message
		require.NotRegexp(s, "^(error|rate-limited):", frame.Message)
		if frame.Label == last || frame.Label == wire.LabelClosed || frame.Label == wire.LabelNegErr {
			return frames
		}
	}
}

func (s *socket) ask(frame []byte, last wire.Label) []wire.RelayFrame {
	s.write(frame)
	return s.read(last)
}

// query sends a REQ with a JSON filter and returns the stored events.
func (s *socket) query(filter string) []wire.RelayFrame {
	return s.ask([]byte(`["REQ","query",`+filter+`]`), wire.LabelEOSE)
}

// publish reports whether the relay accepts an event.
func (s *socket) publish(k nostr.Kind, opts ...nostrtest.Option) bool {
	frames := s.ask(wire.AppendClientEvent(nil, []byte(s.sign(k, opts...))), wire.LabelOK)
	return slices.ContainsFunc(frames, func(f wire.RelayFrame) bool { return f.OK })
}

// mentions reports whether an event in frames contains text.
func mentions(frames []wire.RelayFrame, text string) bool {
	return slices.ContainsFunc(frames, func(f wire.RelayFrame) bool { return bytes.Contains(f.RawEvent, []byte(text)) })
}
