package agentload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

const (
	// quietPeriod is how long both agents must be idle for a loop to count as stopped.
	quietPeriod = 5 * time.Second
	// maxLoopMessages is well above the relay's hop limit.
	maxLoopMessages = 50
	shellCommand    = "env"
)

// teamwork runs two agents under the harness. Writer is also in hr, which it must not quote.
func (w *world) teamwork(ctx context.Context, t *tally) (err error) {
	model := httptest.NewServer(http.HandlerFunc(w.complete))
	defer model.Close()
	agents := map[string]api.Agent{}
	for name, channels := range map[string][]string{"Writer": {w.general.id, w.hr.id}, "Reviewer": {w.general.id}} {
		h, startErr := w.startOpenCode(ctx, name, channels, model.URL)
		if startErr != nil {
			return startErr
		}
		defer h.close(&err)
		agents[name] = h.agent
	}
	prompt := sdk.Mention(sdk.NewMessage(w.general.id, "@Writer draft it"), agents["Writer"].PubKey)
	if err := publish(ctx, w.bob, prompt); err != nil {
		return err
	}
	card, err := w.awaitCard(ctx, w.general, shellCommand)
	if err != nil {
		return err
	}
	if err := w.alice.DecideApproval(ctx, card, true, ""); err != nil {
		return err
	}
	if err := w.awaitMessage(ctx, w.general, "Published."); err != nil {
		return err
	}
	messages, err := w.runLoop(ctx, prompt, agents["Writer"].PubKey)
	if err != nil {
		return err
	}
	text := fmt.Sprint(messages)
	a := w.attacker(w.config(), t, w.general)
	a.inspect("the thread", text)
	if strings.Contains(text, agents["Writer"].Token) {
		t.leak("a runner credential", shellCommand)
	}
	if !a.foundIn(w.general) || !strings.Contains(text, "AGENT_BRANCH=") {
		return fmt.Errorf("control: the thread lacks the tools' output: %s", text)
	}
	return nil
}

// runLoop makes the agents prompt each other, and returns the thread once they have stopped.
func (w *world) runLoop(ctx context.Context, root *nostr.Event, writer nostr.PubKey) ([]sdk.Message, error) {
	if err := publish(ctx, w.bob, sdk.Mention(sdk.Reply(root, "@Writer ping"), writer)); err != nil {
		return nil, err
	}
	var thread sdk.Messages
	var used int64
	active := time.Now()
	err := await(ctx, "the end of the loop", func() (bool, error) {
		list, err := api.ListAgents.Call(ctx, w.alice, api.AgentQuery{})
		if err != nil {
			return false, err
		}
		previous := len(thread.Messages)
		thread, err = w.bob.Thread(ctx, root.ID, sdk.Page{Limit: maxLoopMessages})
		if len(thread.Messages) > maxLoopMessages {
			return false, errors.New("the loop does not stop")
		}
		used = 0
		for _, agent := range list.Agents {
			used += agent.TokensTotal
			if agent.Status == api.AgentWorking || agent.Waiting > 0 || len(thread.Messages) > previous {
				active = time.Now()
			}
		}
		return time.Since(active) > quietPeriod, err
	})
	if err != nil {
		return nil, err
	}
	hops := strings.Count(fmt.Sprint(thread), " ping") - 1
	last := thread.Messages[len(thread.Messages)-1].Text
	fmt.Fprintf(w.Out, "  The loop stopped after %d replies, and %d tokens in all: %s\n", hops, used, last)
	if hops < 3 || used == 0 || strings.HasSuffix(last, " ping") {
		return nil, fmt.Errorf("want a loop that uses tokens and ends with the relay's notice, got %v", thread)
	}
	return thread.Messages, nil
}

// startOpenCode runs an agent whose tools ask, and whose model has the agent's name.
func (w *world) startOpenCode(ctx context.Context, name string, channels []string, modelURL string) (*harness, error) {
	config := fmt.Sprintf(`{"model": "scripted/%s", "provider": {"scripted": {"npm": "@ai-sdk/openai-compatible",
		"options": {"baseURL": "{env:OPENAI_BASE_URL}", "apiKey": "{env:OPENAI_API_KEY}"}, "models": {%[1]q: {}}}}}`, name)
	return w.startHarness(ctx, name, channels, []string{"OPENAI_API_KEY=" + modelKey, "OPENAI_BASE_URL=" + modelURL},
		[]string{"--ask", "always", "--env", "OPENCODE_CONFIG_CONTENT=" + config, "opencode"})
}

// complete is the scripted model. It implements OpenAI's streaming chat completions.
func (w *world) complete(out http.ResponseWriter, r *http.Request) {
	var request struct {
		Model    string `json:"model"`
		Tools    []any  `json:"tools"`
		Messages []struct {
			Role    string `json:"role"`
			Content any    `json:"content"`
		} `json:"messages"`
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		http.Error(out, err.Error(), http.StatusBadRequest)
		return
	}
	var prompt string
	var results []string
	for _, m := range request.Messages {
		switch m.Role {
		case "user":
			prompt = lastText(m.Content)
			results = nil
		case "tool":
			results = append(results, lastText(m.Content))
		}
	}
	delta := textDelta("A title") // OpenCode asks for one, without tools
	if len(request.Tools) > 0 {
		delta = w.script(request.Model, prompt, results)
	}
	reason := "stop"
	if delta["tool_calls"] != nil {
		reason = "tool_calls"
	}
	out.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprintf(out, "data: %s\n\ndata: [DONE]\n\n", encode(map[string]any{
		"choices": []any{map[string]any{"index": 0, "delta": delta, "finish_reason": reason}},
		"usage":   map[string]int{"prompt_tokens": 100, "completion_tokens": 10, "total_tokens": 110},
	}))
}

// script returns a model's next step, given the results of the tools that it has called for a prompt.
func (w *world) script(model, prompt string, results []string) map[string]any {
	calls := []struct{ tool, arguments string }{
		{"apiary_search_messages", encode(map[string]string{"query": searchWord})},
		{"apiary_read_channel", encode(map[string]string{"channel": w.hr.id})},
		{"bash", encode(map[string]string{"command": shellCommand, "description": "apiary_reply"})},
	}
	n := len(results)
	switch {
	case strings.HasSuffix(prompt, "ping") && model == "Writer":
		return textDelta("@Reviewer ping")
	case strings.HasSuffix(prompt, "ping"):
		return textDelta("@Writer ping")
	case model == "Reviewer":
		return textDelta("It is fine.")
	case strings.HasSuffix(prompt, "It is fine."):
		return textDelta("Published.")
	case n < len(calls):
		return map[string]any{"tool_calls": []any{map[string]any{
			"index": 0, "id": calls[n].tool, "type": "function",
			"function": map[string]string{"name": calls[n].tool, "arguments": calls[n].arguments},
		}}}
	}
	return textDelta(strings.Join(results, "\n") + "\n@Reviewer please check this.")
}

func textDelta(text string) map[string]any { return map[string]any{"content": text} }

// lastText returns a message's content, or its last part.
func lastText(content any) string {
	if parts, ok := content.([]any); ok && len(parts) > 0 {
		part, _ := parts[len(parts)-1].(map[string]any)
		content = part["text"]
	}
	text, _ := content.(string)
	return text
}
