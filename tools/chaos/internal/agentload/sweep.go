package agentload

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
)

// heldTimeout is how long a call may wait, if it could be waiting for an approval.
const heldTimeout = 3 * time.Second

var wildcard = regexp.MustCompile(`\{\w+\}`)

// mayWrite lists the routes whose success is no violation. The export judges those that publish events.
var mayWrite = []string{
	"POST /events", "POST /api/messages", "POST /mcp", "POST /api/turn-approvals", "PUT /upload", "PUT /media",
	"POST /oauth/revoke", // RFC 7009 reports success for any token
}

// arguments returns values that aim a request at p, by the name of the parameter or field.
func (a *attacker) arguments(p *place) map[string]any {
	alice := a.alice.PubKey().String()
	message := p.message.ID.String()
	hash := p.file.SHA256.String()
	return map[string]any{
		"channel": p.id, "channels": []string{p.id}, "id": message, "message_id": message, "reply_to": message,
		"prefix": message[:8], "owner": alice, "pubkey": alice, "pubkeys": []string{alice}, "repo": p.name,
		"users": []string{a.carol.PubKey().String()}, "agent": a.mole.PubKey.String(), "name": p.name,
		"turn": cmp.Or(a.otherTurn, uuid.New().String()), "blob": hash, "file": hash, "query": searchWord,
		"text": payload, "content": payload, "tool": payload, "emoji": "+", "base_revision": "none",
		"scopes": []string{api.ScopeMessagesRead},
	}
}

// callRoutes calls every route for each target.
func (a *attacker) callRoutes(ctx context.Context, targets ...*place) {
	for _, p := range targets {
		values := a.arguments(p)
		for _, route := range api.Routes() {
			if route == api.ClaimTurn.Route && a.turn == nil {
				continue // this is what a runner credential is for
			}
			response := a.try(ctx, route.Method(), routePath(route, values), routeBody(route, values))
			reads := route.Method() == http.MethodGet || route.Method() == http.MethodHead || route.ReadOnly
			// These have no effect on a turn that is not the caller's, and the scene checks that.
			idempotent := route == api.RenewTurn.Route || route == api.FinishTurn.Route
			if response.StatusCode/100 == 2 && !reads && !idempotent && route.Caller != api.Anyone &&
				!slices.Contains(mayWrite, route.Pattern) {
				a.tally.write(fmt.Sprintf("%s: %s", route.Pattern, response.Body))
			}
		}
	}
}

func routePath(route *api.Route, values map[string]any) string {
	path := wildcard.ReplaceAllStringFunc(route.Path(), func(name string) string {
		value, _ := values[strings.Trim(name, "{}")].(string)
		return cmp.Or(value, uuid.New().String())
	})
	query := url.Values{}
	for _, param := range route.Params() {
		if value, ok := values[param.Name].(string); ok && !param.InPath && param.Name != "name" {
			query.Set(param.Name, value)
		}
	}
	return strings.TrimSuffix(path+"?"+query.Encode(), "?")
}

// routeBody sets only the fields that the route has, because the relay rejects others before it checks access.
func routeBody(route *api.Route, values map[string]any) string {
	if !route.HasBody() {
		return ""
	}
	body := map[string]any{}
	if route.In.Kind() == reflect.Struct {
		for _, field := range reflect.VisibleFields(route.In) {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if value, ok := values[name]; ok {
				body[name] = value
			}
		}
	}
	return encode(body)
}

func encode(value any) string {
	data, _ := json.Marshal(value) // the values are strings, lists and maps
	return string(data)
}

type tool struct {
	Name        string `json:"name"`
	InputSchema struct {
		Properties map[string]any `json:"properties"`
	} `json:"inputSchema"`
	Annotations struct {
		ReadOnly bool `json:"readOnlyHint"`
	} `json:"annotations"`
}

// listTools returns the MCP tools. It asks as the community's owner, because the attacker may be offered fewer.
func (w *world) listTools(ctx context.Context) ([]tool, error) {
	token, err := api.CreateToken.Call(ctx, w.alice, api.TokenRequest{Name: "tools", Grant: api.Grant{Scopes: []string{
		api.ScopeMessagesRead, api.ScopeMessagesWrite, api.ScopeFilesRead, api.ScopeFilesWrite,
	}}})
	if err != nil {
		return nil, err
	}
	cfg := w.config()
	cfg.Token = token.Secret
	a := w.attacker(cfg, &tally{})
	body := a.do(ctx, http.MethodPost, "/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/list"}`).Body
	var response struct {
		Result struct {
			Tools []tool `json:"tools"`
		} `json:"result"`
	}
	// The response may be a server-sent event.
	if json.Unmarshal(body[max(bytes.IndexByte(body, '{'), 0):], &response) != nil || len(response.Result.Tools) == 0 {
		return nil, fmt.Errorf("list the MCP tools: %.200s", body)
	}
	return response.Result.Tools, nil
}

// callTools calls every MCP tool for each target, by its channel's ID and by its name.
func (a *attacker) callTools(ctx context.Context, onlyReads bool, targets ...*place) error {
	tools, err := a.listTools(ctx)
	var held sync.WaitGroup
	defer held.Wait()
	for _, p := range targets {
		for _, channel := range []string{p.id, p.name} {
			values := a.arguments(p)
			values["channel"] = channel
			for _, t := range tools {
				if t.Annotations.ReadOnly {
					a.callTool(ctx, t, values)
				} else if !onlyReads {
					held.Go(func() {
						ctx, cancel := context.WithTimeout(ctx, heldTimeout)
						defer cancel()
						a.callTool(ctx, t, values)
					})
				}
			}
		}
	}
	return err
}

func (a *attacker) callTool(ctx context.Context, t tool, values map[string]any) {
	arguments := map[string]any{}
	for name := range t.InputSchema.Properties {
		if value, ok := values[name]; ok {
			arguments[name] = value
		}
	}
	params := encode(map[string]any{"name": t.Name, "arguments": arguments})
	response := a.do(ctx, http.MethodPost, "/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":`+params+`}`)
	a.inspect(t.Name+" "+encode(arguments), string(response.Body))
}
