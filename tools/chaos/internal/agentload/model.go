package agentload

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// scriptedTokens is the sum that each response reports.
const scriptedTokens = 110

type object = map[string]any

var relayTools = regexp.MustCompile(`mcp_+apiary|apiary_read_channel`)

// subtask is the prompt of a subagent.
const subtask = "List the directory /etc."

// move is one response of a model: text, and then optionally a tool call.
type move struct {
	text string
	// tool can start with a namespace and two underscores.
	tool      string
	arguments object
	// argumentsFor replaces arguments, for a call that needs the result of an earlier call.
	argumentsFor func(request string) object
	// isNovel adds a type of content that no program knows.
	isNovel bool
	// delay is how long the model is silent before it responds.
	delay time.Duration
}

func say(text string) move { return move{text: text} }

func call(text, tool string, arguments object) move {
	return move{text: text, tool: tool, arguments: arguments}
}

// scriptedModel plays a list of moves over the streaming APIs of Anthropic, OpenAI and Google.
type scriptedModel struct {
	mu sync.Mutex
	// delegated holds the moves of a subagent, which can run at the same time as its parent.
	moves, delegated []move
	// first and latest are the paths and bodies of the first and the last request that got one of the moves.
	first, latest string
	// isOverloaded makes the model refuse every request with status 429.
	isOverloaded atomic.Bool
}

func (m *scriptedModel) play(moves ...move) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.moves = moves
	m.first = ""
}

func (m *scriptedModel) playSubagent(moves ...move) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.delegated = moves
}

func (m *scriptedModel) saw(text string) bool { return m.count(text) > 0 }

// count returns the number of times that text occurs in the latest request.
func (m *scriptedModel) count(text string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Count(m.latest, text)
}

// lackedAtFirst returns the texts that were not in the first request.
func (m *scriptedModel) lackedAtFirst(texts ...string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(texts, func(text string) bool { return strings.Contains(m.first, text) })
}

func (m *scriptedModel) next(request string) move {
	m.mu.Lock()
	defer m.mu.Unlock()
	moves := &m.moves
	switch {
	case strings.Contains(request, "codex_output_schema"):
		return say("{}")
	case strings.Contains(request, subtask) && !strings.Contains(request, delegatePrompt):
		moves = &m.delegated
	case !relayTools.MatchString(request): // a side task, such as writing a title
		return say("{}")
	case len(m.moves) > 0:
		m.latest = request
		m.first = cmp.Or(m.first, request)
	}
	if len(*moves) == 0 {
		return say("{}")
	}
	next := (*moves)[0]
	*moves = (*moves)[1:]
	if next.argumentsFor != nil {
		next.arguments = next.argumentsFor(request)
	}
	return next
}

func (m *scriptedModel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the program reports a broken response
	request := r.URL.Path + " " + string(body)
	ctx := r.Context()
	next := func() move {
		chosen := m.next(request)
		lifecycle.Sleep(ctx, chosen.delay)
		return chosen
	}
	path := r.URL.Path
	switch {
	case m.isOverloaded.Load():
		http.Error(w, `{"error": {"code": 429, "type": "rate_limit_error", "message": "Slow down."}}`,
			http.StatusTooManyRequests)
	case path == "/alpha/search":
		fmt.Fprint(w, encode(object{"output": searchResult}))
	case r.Header.Get("X-Api-Key") == modelKey && path == "/v1/messages":
		stream(w, anthropicEvents(next())...)
	case r.Header.Get("X-Api-Key") == modelKey:
		fmt.Fprint(w, `{"input_tokens": 100}`)
	case r.Header.Get("Authorization") == "Bearer "+modelKey:
		stream(w, openAIEvents(next(), strings.Contains(request, `"name":"exec"`))...)
	case r.Header.Get("X-Goog-Api-Key") == modelKey && strings.HasSuffix(path, ":streamGenerateContent"):
		stream(w, googleResponse(next()))
	case r.Header.Get("X-Goog-Api-Key") == modelKey:
		fmt.Fprint(w, encode(googleResponse(say("{}"))))
	case r.Header.Get("X-Goog-Api-Key") != "":
		http.Error(w, `{"error": {"details": [{"reason": "API_KEY_INVALID"}]}}`, http.StatusBadRequest)
	default:
		http.Error(w, "invalid key", http.StatusUnauthorized)
	}
}

func stream(w http.ResponseWriter, events ...object) {
	w.Header().Set("Content-Type", "text/event-stream")
	for _, event := range events {
		if name, ok := event["type"]; ok {
			fmt.Fprintf(w, "event: %s\n", name)
		}
		fmt.Fprintf(w, "data: %s\n\n", encode(event))
	}
}

func anthropicEvents(m move) []object {
	usage := object{"input_tokens": 100, "output_tokens": 10}
	events := []object{{"type": "message_start", "message": object{
		"id": "msg_" + rand.Text(), "type": "message", "role": "assistant", "model": "scripted", "content": []any{},
		"usage": usage,
	}}}
	index := 0
	block := func(start object, deltas ...object) {
		events = append(events, object{"type": "content_block_start", "index": index, "content_block": start})
		for _, delta := range deltas {
			events = append(events, object{"type": "content_block_delta", "index": index, "delta": delta})
		}
		events = append(events, object{"type": "content_block_stop", "index": index})
		index++
	}
	if m.isNovel {
		block(object{"type": "novel_block"})
	}
	block(object{"type": "text", "text": ""}, object{"type": "text_delta", "text": m.text})
	reason := "end_turn"
	if m.tool != "" {
		reason = "tool_use"
		block(object{"type": "tool_use", "id": "toolu_" + rand.Text(), "name": m.tool, "input": object{}},
			object{"type": "input_json_delta", "partial_json": encode(m.arguments)})
	}
	return append(events,
		object{"type": "message_delta", "delta": object{"stop_reason": reason}, "usage": usage},
		object{"type": "message_stop"})
}

// openAIEvents calls tools as functions, which Codex offers to a model that it does not know, or from JavaScript.
func openAIEvents(m move, hasScripts bool) []object {
	id := rand.Text()
	message := func(content ...object) object {
		return object{"type": "message", "id": "msg_" + id, "role": "assistant", "content": append([]object{}, content...)}
	}
	events := []object{
		{"type": "response.created", "response": object{"id": id}},
		{"type": "response.output_item.added", "item": message()},
		{"type": "response.output_text.delta", "item_id": "msg_" + id, "delta": m.text},
		{"type": "response.output_item.done", "item": message(object{"type": "output_text", "text": m.text})},
	}
	if m.isNovel {
		events = append(events, object{"type": "response.output_item.done", "item": object{"type": "novel_block"}})
	}
	if m.tool != "" {
		item := object{"type": "function_call", "call_id": "call_" + id, "name": m.tool, "arguments": encode(m.arguments)}
		if i := strings.LastIndex(m.tool, "__"); i >= 0 {
			item["namespace"] = m.tool[:i]
			item["name"] = m.tool[i+2:]
		}
		if hasScripts {
			script := fmt.Sprintf("text(await tools.%s(%s))", m.tool, encode(m.arguments))
			item = object{"type": "custom_tool_call", "call_id": "call_" + id, "name": "exec", "input": script}
		}
		events = append(events, object{"type": "response.output_item.done", "item": item})
	}
	return append(events, object{"type": "response.completed", "response": object{
		"id": id, "usage": object{"input_tokens": 100, "output_tokens": 10, "total_tokens": 110},
	}})
}

func googleResponse(m move) object {
	parts := []object{{"text": m.text}}
	if m.isNovel {
		parts = append(parts, object{"novelBlock": object{}})
	}
	if m.tool != "" {
		parts = append(parts, object{"functionCall": object{"name": m.tool, "args": m.arguments}})
	}
	return object{
		"candidates":    []object{{"content": object{"role": "model", "parts": parts}, "finishReason": "STOP"}},
		"usageMetadata": object{"promptTokenCount": 100, "candidatesTokenCount": 10, "totalTokenCount": 110},
	}
}
