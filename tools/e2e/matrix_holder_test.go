package e2e_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// holderKind is the type of credential that a holder presents.
type holderKind string

const (
	person holderKind = "person"
	agent  holderKind = "agent"
	// browser is a session of the person. The events that it publishes are signed.
	browser holderKind = "session"
	// fullToken is the person's API token with every scope.
	fullToken holderKind = "token"
	// limitedToken is the person's API token for the scene's channel.
	limitedToken holderKind = "limited token"
	// turnToken is the credential of a turn of the person's hosted agent, in the scene's channel.
	turnToken holderKind = "turn"
)

func (k holderKind) isToken() bool { return k == fullToken || k == limitedToken || k == turnToken }

// holder sends requests with one credential. Its methods report a refusal as false or as an empty
// result, and fail the test on any other error.
type holder struct {
	*scene
	kind holderKind
	// cfg has the key that signs events, and the attestation or API token, if any.
	cfg  client.Config
	http *client.HTTPClient // adds no credentials
	// refused is the first socket whose AUTH was refused.
	refused *socket
}

// holders returns the person and everything that acts for them.
func (s *scene) holders() []*holder {
	key := nostrtest.Key(s.key("person"))
	attestation := e2e.Attestation(s, s.key("person"), s.key("agent"), "")
	scopes := slices.Concat(turnScopes, []string{api.ScopeReposRead, api.ScopeReposWrite})
	all := api.Grant{}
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
	if s.withSession {
		s.session = s.issue(api.StartSession.Route.Path(), api.SessionRequest{Name: "matrix"})
		holders = append(holders, s.newHolder(browser, s.target, client.Config{Key: key, Token: s.session.Secret}))
	}
	if s.joins { // a token can name only channels that its issuer can read
		limited := s.issueToken(api.Grant{Scopes: scopes, Channels: []string{sceneChannel}})
		holders = append(holders, s.newHolder(limitedToken, s.target, client.Config{Key: key, Token: limited}))
	}
	if s.withTurn {
		holders = append(holders, s.startTurn())
	}
	return holders
}

// targetOwner returns the owner of the community that the holders' requests go to.
func (s *scene) targetOwner() *holder {
	name := "owner"
	if s.target != s.host {
		name = "other owner"
	}
	return s.newHolder(person, s.target, client.Config{Key: nostrtest.Key(s.key(name))})
}

func (s *scene) issueToken(grant api.Grant) string {
	return s.issue(api.CreateToken.Route.Path(), api.TokenRequest{Name: "matrix", Grant: grant}).Secret
}

// issue creates a credential of the person.
func (s *scene) issue(path string, request any) (token api.Token) {
	body, err := json.Marshal(request)
	require.NoError(s, err)
	status, response := e2e.Post(s, s.c.Gateway(0), s.home, s.key("person"), path, string(body))
	require.Equal(s, http.StatusOK, status, response)
	require.NoError(s, json.Unmarshal([]byte(response), &token))
	return token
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
	distinct := unique()
	if h.kind.isToken() { // it can set only the listed tags
		distinct = nostrtest.Content(rand.Text())
	}
	for _, opt := range append(opts, distinct) {
		opt(event)
	}
	require.NoError(h, event.Sign(h.cfg.Key))
	return string(nostrtest.Raw(event))
}

// send makes an HTTP request. A credential replaces the Authorization header.
func (h *holder) send(method, path string, header http.Header, body string) (response string, ok bool) {
	if h.cfg.Token != "" {
		header.Set("Authorization", "Bearer "+h.cfg.Token)
	}
	// Each request from a refused agent counts toward its address's limit on new agents.
	var address [4]byte
	rand.Read(address[:])
	address[0] = 10
	header.Set("X-Forwarded-For", netip.AddrFrom4(address).String())
	resp, err := h.http.Do(h.Context(), method, path, header, []byte(body))
	require.NoError(h, err)
	h.lastResponse = fmt.Sprintf("%d %s", resp.StatusCode, resp.Body)
	require.Less(h, resp.StatusCode, http.StatusMethodNotAllowed, "%s %s: %s", method, path, h.lastResponse)
	if resp.StatusCode >= http.StatusBadRequest && hasErrorBody(method, path) {
		var refusal api.Error
		require.NoError(h, json.Unmarshal(resp.Body, &refusal), "%s %s: %s", method, path, h.lastResponse)
		require.NotEmpty(h, refusal.Code, "%s %s: %s", method, path, h.lastResponse)
	}
	return string(resp.Body), resp.StatusCode < http.StatusMultipleChoices
}

// hasErrorBody reports whether a refusal must be an api.Error. SCIM and Git define their own.
func hasErrorBody(method, path string) bool {
	return method != http.MethodHead && !strings.HasPrefix(path, api.SCIMPath+"/") && !strings.HasPrefix(path, "/git/")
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
}

func (h *holder) socketConfig() client.Config {
	cfg := h.cfg
	cfg.URL = "ws" + strings.TrimPrefix(cfg.URL, "http")
	if h.kind == browser {
		cfg.Issuer = cfg.PubKey()
		cfg.Key = nil
	}
	return cfg
}

// dial connects and authenticates. It does not repeat a refused login, which would count toward the
// limit on new agents.
func (h *holder) dial() *socket {
	if h.refused != nil {
		return h.refused
	}
	conn, err := client.Dial(h.Context(), h.socketConfig())
	require.NoError(h, err)
	h.Cleanup(conn.Close)
	s := &socket{holder: h, conn: conn}
	if err := conn.Authenticate(h.Context()); err != nil {
		require.ErrorIs(h, err, client.ErrAuth)
		require.NotContains(h, err.Error(), "rate-limited")
		h.refused = s
	}
	return s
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
