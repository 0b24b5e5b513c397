package mattermost

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/apiary-relay/apiary/tools/internal/sim"
	simreport "github.com/apiary-relay/apiary/tools/internal/sim/report"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

// faults make a standIn wrong.
type faults struct {
	telemetry, hasAccounts, securityCheck bool
	// lose and repeat name a type of live event.
	lose, repeat string
	// forget is a part of a route whose pages lack their newest message.
	forget string
	// fail is a part of a route that answers with an error.
	fail string
}

// standIn has as much of Mattermost's API as the benchmark's checks need. A user's name is also their ID and token.
type standIn struct {
	faults

	mu       sync.Mutex
	requests int
	users    []string
	members  map[string][]string
	posts    []standInPost
	sockets  map[*websocket.Conn]string
}

type standInPost struct {
	ID      string `json:"id"`
	User    string `json:"user_id"`
	Channel string `json:"channel_id"`
	Root    string `json:"root_id"`
	Message string `json:"message"`
}

// standInRequest has the fields of all requests.
type standInRequest struct {
	*http.Request `json:"-"`
	standInPost
	Username, Name, Terms string
	Login                 string   `json:"login_id"`
	PostID                string   `json:"post_id"`
	UserIDs               []string `json:"user_ids"`
}

func caller(r *http.Request) string {
	return strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
}

// startStandIn returns a side for which each request takes a millisecond of CPU time.
func startStandIn(t *testing.T, f faults) (*side, *standIn) {
	t.Helper()
	s := &standIn{faults: f, members: map[string][]string{}, sockets: map[*websocket.Conn]string{}}
	server := httptest.NewServer(http.StripPrefix("/api/v4", s.routes()))
	t.Cleanup(server.Close)
	cpu := func(context.Context) (simreport.Usage, float64, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return simreport.Usage{}, float64(s.requests) / 1000, nil
	}
	p := newPeer(server.Listener.Addr().String())
	return &side{
		name: "stand-in", server: p, link: p.link, processes: []usage.Source{cpu}, postgres: cpu,
		analyze: func(context.Context) error { return nil },
	}, s
}

func (s *standIn) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /websocket", s.serveSocket)
	handle := func(route string, answer func(standInRequest) any) {
		mux.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
			request := standInRequest{Request: r}
			_ = json.NewDecoder(r.Body).Decode(&request) // some bodies are empty, or lists
			s.mu.Lock()
			defer s.mu.Unlock()
			s.requests++
			w.Header().Set("Token", request.Login)
			if s.fail != "" && strings.Contains(route, s.fail) {
				w.WriteHeader(http.StatusInternalServerError)
			}
			json.NewEncoder(w).Encode(answer(request))
		})
	}
	handle("/", func(standInRequest) any { return object{"id": "any"} })
	handle("GET /config/client", func(standInRequest) any {
		text := map[bool]string{false: "false", true: "true"}
		return object{"Version": "12.1.0", "EnableDiagnostics": text[s.telemetry], "NoAccounts": text[!s.hasAccounts]}
	})
	handle("GET /config", s.config)
	handle("POST /users", func(r standInRequest) any {
		s.users = append(s.users, r.Username)
		return object{"id": r.Username}
	})
	handle("GET /teams/any/channels/name/town-square", func(standInRequest) any {
		s.members["town-square"] = s.users
		return object{"id": "town-square"}
	})
	handle("POST /channels", func(r standInRequest) any {
		s.members[r.Name] = []string{caller(r.Request)}
		return object{"id": r.Name}
	})
	handle("POST /channels/{id}/members", func(r standInRequest) any {
		s.members[r.PathValue("id")] = append(s.members[r.PathValue("id")], r.UserIDs...)
		return nil
	})
	handle("GET /users/me/channels", func(r standInRequest) any {
		var joined []object
		for id, members := range s.members {
			if slices.Contains(members, caller(r.Request)) {
				joined = append(joined, object{"id": id})
			}
		}
		return joined
	})
	handle("POST /posts", func(r standInRequest) any {
		r.ID = rand.Text()
		s.posts = append(s.posts, r.standInPost)
		post, _ := json.Marshal(r.standInPost)
		s.broadcast(r.Context(), r.Channel, "posted", object{"post": string(post), "should_ack": r.Root != ""})
		return r.standInPost
	})
	handle("POST /reactions", func(r standInRequest) any {
		reaction, _ := json.Marshal(object{"user_id": r.User, "post_id": r.PostID})
		s.broadcast(r.Context(), s.posts[s.index(r.PostID)].Channel, "reaction_added", object{"reaction": string(reaction)})
		return nil
	})
	handle("GET /users/{user}/channels/{id}/posts/unread", func(r standInRequest) any {
		return s.history(r, len(s.posts))
	})
	handle("GET /channels/{id}/posts", func(r standInRequest) any {
		return s.history(r, max(s.index(r.FormValue("before")), 0))
	})
	handle("POST /teams/any/posts/search", func(r standInRequest) any {
		return s.page(r, s.posts, func(p standInPost) bool {
			return strings.Contains(p.Message, r.Terms) && slices.Contains(s.members[p.Channel], caller(r.Request))
		})
	})
	return mux
}

func (s *standIn) config(standInRequest) any {
	config := map[string]object{}
	for section, names := range outbound {
		config[section] = object{}
		for _, name := range names {
			config[section][name] = name == "EnableSecurityFixAlert" && s.securityCheck
		}
	}
	return config
}

func (s *standIn) index(id string) int {
	return slices.IndexFunc(s.posts, func(p standInPost) bool { return p.ID == id })
}

func (s *standIn) history(r standInRequest, end int) object {
	return s.page(r, s.posts[:end], func(p standInPost) bool { return p.Channel == r.PathValue("id") && p.Root == "" })
}

func (s *standIn) page(r standInRequest, posts []standInPost, match func(standInPost) bool) object {
	var order []string
	byID := object{}
	for _, p := range slices.Backward(posts) {
		if match(p) && len(order) < sim.PageSize {
			order = append(order, p.ID)
			byID[p.ID] = p
		}
	}
	if s.forget != "" && strings.Contains(r.Pattern, s.forget) && len(order) > 0 {
		order = order[1:]
	}
	return object{"order": order, "posts": byID}
}

func (s *standIn) broadcast(ctx context.Context, channel, event string, data object) {
	for conn, user := range s.sockets {
		if event == s.lose || !slices.Contains(s.members[channel], user) {
			continue
		}
		wsjson.Write(ctx, conn, object{"event": event, "data": data})
		if event == s.repeat {
			wsjson.Write(ctx, conn, object{"event": event, "data": data})
		}
	}
}

func (s *standIn) serveSocket(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer conn.CloseNow()
	ctx := context.WithoutCancel(r.Context())
	s.mu.Lock()
	s.sockets[conn] = caller(r)
	wsjson.Write(ctx, conn, object{"event": "hello"})
	s.mu.Unlock()
	var frame struct {
		Action string
		Seq    int
		Data   standInPost
	}
	for wsjson.Read(ctx, conn, &frame) == nil {
		if frame.Action == "user_typing" {
			s.mu.Lock()
			s.broadcast(ctx, frame.Data.Channel, "typing", object{"user_id": caller(r)})
			s.mu.Unlock()
		}
		wsjson.Write(ctx, conn, object{"status": "OK", "seq_reply": frame.Seq})
	}
}
