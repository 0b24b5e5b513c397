package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/invopop/jsonschema"

	"github.com/apiary-relay/apiary/pkg/api"
)

// object is a part of the document whose keys need no order.
type object = map[string]any

type document struct {
	OpenAPI    string            `json:"openapi"`
	Info       object            `json:"info"`
	Servers    []object          `json:"servers"`
	Paths      map[string]object `json:"paths"`
	Components object            `json:"components"`
}

type operation struct {
	ID          string                `json:"operationId"`
	Tags        []string              `json:"tags"`
	Summary     string                `json:"summary"`
	Description string                `json:"description"`
	Security    []map[string][]string `json:"security"`
	Parameters  []parameter           `json:"parameters,omitempty"`
	RequestBody object                `json:"requestBody,omitempty"`
	Responses   object                `json:"responses"`
}

type parameter struct {
	Name        string             `json:"name"`
	In          string             `json:"in"`
	Required    bool               `json:"required,omitempty"`
	Description string             `json:"description,omitempty"`
	Schema      *jsonschema.Schema `json:"schema"`
}

var securitySchemes = object{
	"nip98":    object{"type": "http", "scheme": "Nostr", "description": "A kind 27235 event in base64 (NIP-98)."},
	"blossom":  object{"type": "http", "scheme": "Nostr", "description": "A kind 24242 event in base64 (BUD-11)."},
	"apiToken": object{"type": "http", "scheme": "bearer", "description": "An API token with one of the scopes."},
}

func newDocument(src *source, version string) (json.RawMessage, error) {
	s := &schemas{src: src, named: jsonschema.Definitions{}, types: map[string]reflect.Type{}}
	doc := document{
		OpenAPI: "3.1.0",
		Info: object{
			"title": "Apiary HTTP API", "version": version,
			"description": "The hostname selects the community. See http-api.md for authentication and errors.",
		},
		Servers: []object{{"url": "http://localhost:3000"}},
		Paths:   map[string]object{},
	}
	for _, route := range api.Routes() {
		if route.Caller == api.Internal {
			continue
		}
		if doc.Paths[route.Path()] == nil {
			doc.Paths[route.Path()] = object{}
		}
		item := doc.Paths[route.Path()]
		if !suitsGeneratedClients(route) { // the path stays, so that the compiler checks the web app's links to it
			item["description"] = "Not for generated clients. See http-api.md."
			if list := parameters(s, route); len(list) > 0 {
				item["parameters"] = list
			}
			continue
		}
		op, err := newOperation(s, route)
		if err != nil {
			return nil, err
		}
		item[strings.ToLower(route.Method())] = op
	}
	failure := object{"description": "An error.", "content": content(s, reflect.TypeFor[api.Error](), "")}
	doc.Components = object{
		"responses": object{"Error": failure}, "schemas": s.finish(), "securitySchemes": securitySchemes,
	}
	data, err := json.Marshal(doc)
	return bytes.ReplaceAll(data, []byte(definitions), []byte("#/components/schemas/")), err
}

// suitsGeneratedClients is false for pages, sockets, and the protocols that have their own clients and errors,
// such as Git, SCIM, OAuth, MCP and NIP-86.
func suitsGeneratedClients(route *api.Route) bool {
	switch route {
	case api.Manage.Route:
		return false
	case api.GetInfo, api.ResolveName, api.PostWebhook, api.PostWebhookWithSecret, api.PostMattermostWebhook,
		api.TriggerWorkflow:
		return true
	}
	return !route.Raw || route.Caller == api.BlossomClient
}

func newOperation(s *schemas, route *api.Route) (*operation, error) {
	v := s.src.variables[route.Pattern]
	sentences, ok := strings.CutPrefix(v.comment, v.name+" ")
	if !ok {
		return nil, fmt.Errorf("%s needs a variable with a doc comment, and its pattern as a literal", route.Pattern)
	}
	summary, rest, _ := strings.Cut(sentences, ". ")
	op := &operation{
		ID: v.name, Tags: []string{v.file},
		Summary:     strings.ToUpper(summary[:1]) + strings.TrimSuffix(summary[1:], "."),
		Description: strings.TrimSpace(rest + " " + describeLimits(route)),
		Security:    security(route), Parameters: parameters(s, route),
		Responses: object{"default": object{"$ref": "#/components/responses/Error"}},
	}
	if route.HasBody() {
		op.RequestBody = object{"required": true, "content": content(s, route.In, route.Consumes)}
	}
	status := cmp.Or(route.Status, http.StatusOK)
	success := object{"description": http.StatusText(status)}
	if route.Method() != http.MethodHead {
		success["content"] = content(s, route.Out, route.Produces)
	}
	op.Responses[strconv.Itoa(status)] = success
	return op, nil
}

func describeLimits(route *api.Route) string {
	text := "Caller: " + string(route.Caller) + "."
	if route.AlsoOperator {
		text += " Also served on the operator hosts."
	}
	if route.MaxBody > 0 {
		text += fmt.Sprintf(" Maximum body: %d KiB.", route.MaxBody>>10)
	}
	return text
}

func security(route *api.Route) []map[string][]string {
	list := []map[string][]string{}
	switch route.Caller {
	case api.Anyone, api.SecretHolder:
	case api.BlossomClient:
		list = append(list, map[string][]string{"blossom": {}})
	default:
		list = append(list, map[string][]string{"nip98": {}})
	}
	if route.AcceptsSessions() {
		list = append(list, map[string][]string{"apiToken": {api.ScopeAccount}})
	}
	for _, scope := range route.Scopes {
		list = append(list, map[string][]string{"apiToken": {scope}})
	}
	return list
}

var wildcard = regexp.MustCompile(`\{(\w+)\}`)

func parameters(s *schemas, route *api.Route) (list []parameter) {
	for _, p := range route.Params() {
		in := "query"
		if p.InPath {
			in = "path"
		}
		list = append(list, parameter{
			Name: p.Name, In: in, Required: p.InPath, Description: s.src.comment(route.In, p.Field.Name),
			Schema: s.of(p.Field.Type),
		})
	}
	// A raw route's input need not name its wildcards.
	for _, match := range wildcard.FindAllStringSubmatch(route.Path(), -1) {
		if !slices.ContainsFunc(list, func(p parameter) bool { return p.Name == match[1] }) {
			list = append(list, parameter{Name: match[1], In: "path", Required: true, Schema: s.of(reflect.TypeFor[string]())})
		}
	}
	if route.AcceptsIdempotencyKey {
		list = append(list, parameter{
			Name: api.IdempotencyKeyHeader, In: "header", Schema: s.of(reflect.TypeFor[string]()),
			Description: "For 3 days, a request with the same value and the same token or webhook posts no second message.",
		})
	}
	return list
}

// content describes a body as JSON, text or a file, because generators omit an operation with any other type.
func content(s *schemas, t reflect.Type, mediaType string) object {
	if t != reflect.TypeFor[api.Stream]() && mediaType == "" {
		return object{"application/json": object{"schema": s.of(t)}}
	}
	switch {
	case strings.HasSuffix(mediaType, "json"):
		return object{mediaType: object{"schema": object{"type": "object", "additionalProperties": true}}}
	case strings.HasPrefix(mediaType, "text/"):
		return object{mediaType: object{"schema": object{"type": "string"}}}
	}
	return object{"application/octet-stream": object{"schema": object{"type": "string", "format": "binary"}}}
}
