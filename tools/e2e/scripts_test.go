package e2e_test

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// scripting is a channel in which a person's scripts post.
type scripting struct {
	*company
	person  *sdk.Client
	channel string
	// escrowed is true if the relay holds the person's key.
	escrowed bool
	requests int
}

func TestScripts(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Gateways(2), e2e.Configure(allowLoopbackProviders))
	for name, run := range map[string]func(*scripting){
		"keep repeats in order":        keepsRepeatsInOrder,
		"retry without a second post":  retriesOnce,
		"retry in a turn":              retriesInTurn,
		"reply to the thread's root":   repliesToRoot,
		"reply below a deleted parent": repliesBelowDeletedParent,
		"attach a file to a draft":     attachesToDraft,
		"learn which field is wrong":   namesWrongField,
		"get only usable tools":        listsUsableTools,
	} {
		for holder, escrowed := range map[string]bool{"relay": true, "person": false} {
			t.Run(name+" if the "+holder+" holds the key", func(t *testing.T) {
				t.Parallel()
				s := &scripting{company: newCompany(t, c), escrowed: escrowed}
				s.person = s.as(s.owner)
				if escrowed {
					s.person = s.session("ann", "").Client
				}
				s.newChannel()
				run(s)
			})
		}
	}
}

func (s *scripting) newChannel() {
	s.channel = mustPost(s.T, s.person, sdk.CreateChannel(sdk.ChannelOptions{Name: rand.Text()})).Channel
}

func (s *scripting) hosting() hosting { return hosting{s.T, s.c, s.host} }

func (s *scripting) token(scopes ...string) string {
	token, err := api.CreateToken.Call(s.Context(), s.person,
		api.TokenRequest{Name: "script", Grant: api.Grant{Scopes: scopes}})
	require.NoError(s, err)
	return token.Secret
}

// send posts a body through the next gateway. key is the Idempotency-Key, or empty.
func (s *scripting) send(token, path, key string, body any) (int, string) {
	data, err := json.Marshal(body)
	require.NoError(s, err)
	header := http.Header{"Authorization": {"Bearer " + token}, "Idempotency-Key": {key}}
	s.requests++
	return e2e.HTTP(s.T, http.MethodPost, s.c.Gateway(s.requests%2), s.host, path, header, string(data))
}

func (s *scripting) say(token, key, text string, parent nostr.ID) nostr.ID {
	status, body := s.send(token, "/api/messages", key,
		api.MessageRequest{Channel: s.channel, Text: text, ReplyTo: parent})
	require.Equal(s, http.StatusOK, status, body)
	var posted api.PostedMessage
	require.NoError(s, json.Unmarshal([]byte(body), &posted))
	return posted.ID
}

func (s *scripting) draft(text string, tags ...nostr.Tag) map[string]any {
	return map[string]any{"kind": nostr.KindChat, "content": text, "tags": append(tags, nostr.Tag{"h", s.channel})}
}

// stored returns the channel's messages, with the latest created_at first.
func (s *scripting) stored() []sdk.Event {
	events, err := s.person.Query(s.Context(), sdk.Tagged('h', []string{s.channel}, nostr.KindChat))
	require.NoError(s, err)
	return events
}

// nested posts a reply that names only its parent.
func (s *scripting) nested(parent nostr.ID) *nostr.Event {
	ev := sdk.NewMessage(s.channel, rand.Text())
	ev.Tags = append(ev.Tags, nostr.Tag{"e", parent.String(), "", "reply"})
	mustPost(s.T, s.person, ev)
	return ev
}

func (s *scripting) requireParent(id, parent nostr.ID) {
	ev, err := s.person.Event(s.Context(), id)
	require.NoError(s, err)
	require.Equal(s, []nostr.Tag{{"e", parent.String(), "", "reply"}}, slices.Collect(ev.Tags.All("e")))
}

func keepsRepeatsInOrder(s *scripting) {
	rest := s.token(api.ScopeMessagesWrite)
	drafts := s.token(api.ScopeMessagesWrite)
	tools := s.hosting().toolsWith(s.token(api.ScopeMessagesWrite))
	program := s.with(s.person.PubKey(), s.token(api.ScopeMessagesWrite))
	for name, post := range map[string]func(string){
		"REST":             func(text string) { s.say(rest, "", text, nostr.ID{}) },
		"draft":            func(text string) { s.send(drafts, "/events", "", s.draft(text)) },
		"MCP":              func(text string) { tools.call(s.T, "send_message", "channel", s.channel, "text", text) },
		"SDK":              func(text string) { mustPost(s.T, s.person, sdk.NewMessage(s.channel, text)) },
		"SDK with a token": func(text string) { mustPost(s.T, program, sdk.NewMessage(s.channel, text)) },
	} {
		s.newChannel()
		for _, text := range []string{"down", "up", "down"} {
			post(text)
		}
		got := s.stored()
		s.Run(name+" keeps the order", func(t *testing.T) {
			require.Len(t, got, 3)
			require.Equal(t, "up", got[1].Content)
			require.IsDecreasing(t, []int64{got[0].CreatedAt, got[1].CreatedAt, got[2].CreatedAt})
		})
		for range 3 { // these exceed the lead, so they can share a second
			post("down")
		}
		all := s.stored()
		s.Run(name+" keeps a long burst", func(t *testing.T) { require.Len(t, all, 6) })
	}
}

func retriesOnce(s *scripting) {
	token := s.token(api.ScopeMessagesWrite)
	status, body := s.send(token, "/api/messages", "backup", api.MessageRequest{Channel: "id:missing", Text: "done"})
	require.GreaterOrEqual(s, status, http.StatusBadRequest, body)
	first := s.say(token, "backup", "done", nostr.ID{})
	require.Equal(s, first, s.say(token, "backup", "done", nostr.ID{}))
	require.Equal(s, first, s.say(token, "backup", "done at 09:01", nostr.ID{}))
	require.Len(s, s.stored(), 1)

	mustPost(s.T, s.person, sdk.Delete(s.stored()[0].Event, s.person.PubKey(), ""))
	require.Equal(s, first, s.say(token, "backup", "done", nostr.ID{}))
	require.Empty(s, s.stored(), "a retry must not undo a deletion")

	s.say(s.token(api.ScopeMessagesWrite), "backup", "done", nostr.ID{})
	require.Len(s, s.stored(), 1, "each credential has its own keys")

	web := s.with(s.person.PubKey(), token).HTTP()
	answers := make([]string, 4)
	var requests errgroup.Group
	for i := range answers {
		requests.Go(func() error {
			resp, err := web.Do(s.Context(), http.MethodPost, "/api/messages", http.Header{"Idempotency-Key": {"race"}},
				[]byte(`{"channel":"`+s.channel+`","text":"done"}`))
			answers[i] = string(resp.Body)
			return err
		})
	}
	require.NoError(s, requests.Wait())
	require.Len(s, slices.Compact(answers), 1)
	require.Len(s, s.stored(), 2)
}

func retriesInTurn(s *scripting) {
	h := s.hosting()
	owner := teammate{api: s.person}
	turn := h.ask(owner, h.create(owner, api.AgentSettings{Name: "Echo"}, s.channel), s.channel)
	first := s.say(turn.Token, "a", "working", turn.Prompt)
	require.Equal(s, first, s.say(turn.Token, "a", "still working", turn.Prompt))
	s.requireParent(s.say(turn.Token, "", "working", turn.Prompt), turn.Thread)
	require.Len(s, s.stored(), 3)

	for _, text := range []string{"news", "news at 09:01"} {
		_, body := s.send(turn.Token, "/api/messages", "b", api.MessageRequest{Channel: s.channel, Text: text})
		require.Contains(s, body, "approval_required")
	}
	cards, err := s.person.Query(s.Context(), sdk.Tagged('h', []string{s.channel}, nostr.KindApprovalRequested))
	require.NoError(s, err)
	require.Len(s, cards, 1)

	turn.finish("done", 0)
	got := s.stored()
	require.Equal(s, "done", got[0].Content)
	require.Greater(s, got[0].CreatedAt, got[1].CreatedAt)
}

func repliesToRoot(s *scripting) {
	token := s.token(api.AssistantScopes()...)
	root := mustPost(s.T, s.person, sdk.NewMessage(s.channel, "root")).ID
	question := s.nested(root)
	answer := s.say(token, "", "answer", question.ID)
	s.requireParent(answer, root)
	s.requireParent(s.say(token, "", "more", answer), root)
	s.requireParent(s.say(token, "", "deep", s.nested(s.nested(question.ID).ID).ID), root)
	s.requireParent(mustPost(s.T, s.person, sdk.Reply(question, "from the SDK")).ID, root)

	h := s.hosting()
	agent := h.create(teammate{api: s.person}, api.AgentSettings{Name: "Echo"}, s.channel)
	prompt := sdk.Mention(sdk.Reply(question, "and you?"), agent.PubKey)
	mustPost(s.T, s.person, prompt)
	h.claim(agent).finish("from a turn", 0)
	finished, err := s.person.AnswerTo(s.Context(), prompt)
	require.NoError(s, err)
	s.requireParent(finished.ID, root)
}

func repliesBelowDeletedParent(s *scripting) {
	token := s.token(api.AssistantScopes()...)
	root := sdk.NewMessage(s.channel, "root")
	mustPost(s.T, s.person, root)
	direct := s.nested(root.ID)
	middle := s.nested(root.ID)
	orphan := s.nested(middle.ID)
	for _, ev := range []*nostr.Event{root, middle} {
		mustPost(s.T, s.person, sdk.Delete(ev, s.person.PubKey(), ""))
	}
	s.requireParent(s.say(token, "", "answer", direct.ID), root.ID)
	s.requireParent(s.say(token, "", "no tag leads to the root", orphan.ID), root.ID)
	s.requireParent(s.say(token, "", "the root is gone", root.ID), root.ID)
}

func attachesToDraft(s *scripting) {
	token := s.token(api.ScopeMessagesWrite, api.ScopeFilesWrite)
	file, err := s.with(s.person.PubKey(), token).Upload(s.Context(), strings.NewReader("log"), 3, sdk.UploadOptions{})
	require.NoError(s, err)
	for range 2 {
		status, body := s.send(token, "/events", "log", s.draft("", file.Imeta()))
		require.Equal(s, http.StatusOK, status, body)
		require.Contains(s, body, `"event_id":"`+s.stored()[0].ID.String())
	}
	require.Len(s, s.stored(), 1)
	require.Contains(s, s.stored()[0].Tags, file.Imeta())

	_, body := s.send(token, "/events", "", s.draft(" "))
	require.Contains(s, body, "content is empty")
	forged := s.draft("as another")
	forged["pubkey"] = nostr.PubKey{1}
	_, body = s.send(token, "/events", "", forged)
	require.Contains(s, body, "the credential's key as its author")
	_, body = s.send(token, "/events", "", map[string]any{"content": "x"})
	require.Contains(s, body, "event has no kind")
	_, body = e2e.Post(s.T, s.c.Gateway(0), s.host, user(s.T, "owner"), "/events", `{"kind":1,"tags":[],"content":"x"}`)
	require.Contains(s, body, "event has no id", "only a credential can send a draft")
}

func namesWrongField(s *scripting) {
	token := s.token(api.AssistantScopes()...)
	for want, request := range map[string]map[string]string{
		"text is empty":       {"channel": s.channel, "text": " \n"},
		"channel is required": {"text": "x"},
		"reply_to is invalid": {"channel": s.channel, "text": "x", "reply_to": "abcd1234"},
	} {
		_, body := s.send(token, "/api/messages", "", request)
		s.Run(want, func(t *testing.T) { require.Contains(t, body, want) })
	}
	_, body := e2e.OperatorRequest(s.T, s.c.Gateway(0), http.MethodPost, api.RestoreTrash.Route.Path(),
		`{"host":"`+s.host+`","type":"channel","id":"\u0000"}`)
	s.Run("NUL", func(t *testing.T) { require.Contains(t, body, "id must not contain NUL") })
	account, err := api.ExportAccount.Call(s.Context(), s.c.Operator(s.T),
		api.PersonQuery{HostQuery: api.HostQuery{Host: s.host}, PubKey: s.person.PubKey()})
	require.NoError(s, err)
	_, body = e2e.OperatorRequest(s.T, s.c.Gateway(0), http.MethodGet,
		api.ExportFiles.Route.Path()+"?community_id="+account.CommunityID+"&pubkey="+s.person.PubKey().String(), "")
	s.Run("no null", func(t *testing.T) { require.JSONEq(t, `{}`, body) })
	tools := s.hosting().toolsWith(token)
	require.Contains(s, tools.fail(s.T, "send_message", "channel", s.channel, "text", ""), "text is empty")
	_, body = e2e.Post(s.T, s.c.Gateway(0), s.host, user(s.T, "owner"), "/api/messages", `{"channel":"a","text":"x"}`)
	require.Contains(s, body, "takes a bearer token")
	require.Empty(s, s.stored())
}

func listsUsableTools(s *scripting) {
	list := func(scopes ...string) (names []string) {
		for tool, err := range s.hosting().toolsWith(s.token(scopes...)).Tools(s.Context(), nil) {
			require.NoError(s, err)
			names = append(names, tool.Name)
		}
		return names
	}
	want := append(list(api.ScopeMessagesRead), "read_file", "send_message", "reply", "send_file")
	if s.escrowed {
		want = append(want, "react", "set_canvas")
	}
	require.ElementsMatch(s, want, list(api.AssistantScopes()...))
	require.Equal(s, []string{"send_message"}, list(api.ScopeMessagesWrite))
	_, body := s.send(s.token(api.ScopeMessagesRead), "/mcp", "",
		json.RawMessage(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"read_file"}}`))
	require.Contains(s, body, "read_file needs the scope files:read")
}
