package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	// maxRequestDepth is far more than the providers' own fields need.
	maxRequestDepth = 32
	// maxRequestValues limits the values outside opaque fields. A message of a conversation has about ten.
	maxRequestValues = 500_000

	includeUsage = `{"include_usage":true}`
)

var (
	errNotObject  = errors.New("the request must be a JSON object")
	errTooComplex = errors.New("the request has too many values, or nests them too deeply")
	errFieldName  = errors.New("the request has a repeated or unusual name")

	fieldName = regexp.MustCompile(`^[\w$.:-]+$`)
	// modelInPath finds the model's name in a path of Google's.
	modelInPath = regexp.MustCompile(`^/\w+/models/(.+):\w+$`)
)

// unlistedError is about a part of a request that the owner can allow.
type unlistedError struct {
	// path has the names that lead to the part, innermost first. value is empty unless a string is at fault.
	path  []string
	value string
	// isUnknown is true for a field at the top level that no provider documents.
	isUnknown bool
}

func (e *unlistedError) Error() string {
	path := e.path[0]
	for _, name := range e.path[1:] {
		path = name + "." + path
	}
	if e.value != "" && (e.path[0] == "type" || e.path[0] == "model") { // any other value could be long or private
		return fmt.Sprintf("%.40q in the field %.60q", e.value, path)
	}
	return fmt.Sprintf("the field %.60q", path)
}

func (e *unlistedError) flag() string {
	if e.isUnknown {
		return fmt.Sprintf("--allow-model-field %.60s", e.path[len(e.path)-1])
	}
	return "--allow-provider-tools"
}

// requestChecker reads a request to a model once. Its time and memory are proportional to the request's size.
type requestChecker struct {
	*json.Decoder
	// ownersModel is allowed, whatever its name. A program can leave out the provider before it.
	ownersModel string
	// anyModel allows every name of a model. A fallback still has only its listed fields.
	anyModel bool
	values   int
	// text is the value that check has just read, or "" if that is not a string.
	text string
}

func (r *requestChecker) ownerAllows(name string) bool {
	return r.anyModel || strings.HasSuffix("/"+r.ownersModel, "/"+name)
}

// checkInference returns an error unless a request to an API's path has only what is listed. Anything else could make
// the provider or a gateway connect to another host, or use what others have stored with the same key.
func (c Config) checkInference(ctx context.Context, path string, body []byte) error {
	r := &requestChecker{
		Decoder: json.NewDecoder(bytes.NewReader(body)), ownersModel: c.Model, anyModel: c.AllowProviderTools,
	}
	r.UseNumber()
	if found := modelInPath.FindStringSubmatch(path); found != nil {
		if name := found[1]; !r.ownerAllows(name) && !modelName.text(name) {
			return &unlistedError{path: []string{"model"}, value: name}
		}
	}
	if token, _ := r.Token(); token != json.Delim('{') { // a failure leaves no token
		return errNotObject
	}
	listed := topLevelOf(path)
	var seen []string // it is no longer than the lists
	return r.eachField(func(name string) error {
		s := listed[name]
		switch {
		case slices.Contains(seen, name): // the provider and requireUsage could read different ones
			return errFieldName
		case slices.Contains(c.AllowModelFields, name), s != nil && s != modelName && c.AllowProviderTools:
			s = opaque
		case s == nil:
			return &unlistedError{isUnknown: true}
		}
		seen = append(seen, name)
		err := r.check(ctx, s, 0)
		// A gateway merges a fallback's fields into the top level.
		if unlisted, ok := errors.AsType[*unlistedError](err); ok && s == modelName && len(unlisted.path) > 0 {
			unlisted.isUnknown = true
		}
		return err
	})
}

// check reads a value. It sees every one of repeated names, so it does not matter which of them the provider reads.
func (r *requestChecker) check(ctx context.Context, s *shape, depth int) error {
	r.values++
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case r.values > maxRequestValues || depth > maxRequestDepth:
		return errTooComplex
	case s.isOpaque:
		return r.Decode(new(skipped))
	}
	token, err := r.Token()
	text, isText := token.(string)
	defer func() { r.text = text }()
	switch {
	case err != nil || token == nil:
		return err
	case s == modelName && isText && r.ownerAllows(text):
		return nil
	case s.isExternal, isText && (s.text == nil || !s.text(text)):
		return &unlistedError{value: text}
	case token == json.Delim('{'):
		return r.checkObject(ctx, s, depth)
	case token != json.Delim('['):
		return nil
	}
	for r.More() {
		if err := r.check(ctx, s, depth+1); err != nil {
			return err
		}
	}
	_, err = r.Token()
	return err
}

// checkObject reads the rest of an object.
func (r *requestChecker) checkObject(ctx context.Context, s *shape, depth int) error {
	var texts map[string]string
	err := r.eachField(func(name string) error {
		normal := normalName(name)
		err := r.check(ctx, s.field(normal), depth+1)
		if err != nil || s.faultyField == nil || !slices.Contains(decidingFields, normal) {
			return err
		}
		if _, isRepeated := texts[normal]; isRepeated || name != normal { // the provider could read another value
			return errFieldName
		}
		if texts == nil {
			texts = map[string]string{}
		}
		texts[name] = r.text
		return nil
	})
	if err != nil || texts == nil {
		return err
	}
	if name := s.faultyField(texts); name != "" {
		return &unlistedError{path: []string{name}}
	}
	return nil
}

// eachField reads the rest of an object. read must consume the value of the named field.
func (r *requestChecker) eachField(read func(name string) error) error {
	for r.More() {
		key, _ := r.Token() // a failure leaves no name
		name, _ := key.(string)
		if len(name) > maxNameBytes || !fieldName.MatchString(name) {
			return errFieldName
		}
		if err := read(name); err != nil {
			if unlisted, ok := errors.AsType[*unlistedError](err); ok {
				unlisted.path = append(unlisted.path, name)
			}
			return err
		}
	}
	_, err := r.Token()
	return err
}

// skipped is any JSON value, of which nothing is kept.
type skipped struct{}

func (*skipped) UnmarshalJSON([]byte) error { return nil }

// requireUsage returns a request whose response will report its tokens. body must have passed checkInference.
func requireUsage(path string, body []byte) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(body, &fields); err != nil { // another object can follow the one that was checked
		return nil, errNotObject
	}
	if background := string(fields["background"]); background != "" && background != "false" && background != "null" {
		return nil, errors.New("the tokens of a background response cannot be counted")
	}
	if path != "/chat/completions" || string(fields["stream"]) != "true" ||
		string(fields["stream_options"]) == includeUsage {
		return body, nil
	}
	fields["stream_options"] = json.RawMessage(includeUsage)
	return json.Marshal(fields)
}
