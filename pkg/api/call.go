package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"strings"
)

// Request is an operation's input in its HTTP form.
type Request struct {
	Route *Route
	// Path starts with a slash and includes the query.
	Path string
	// Body is nil if the operation has none.
	Body []byte
}

// ContentType returns the media type of the body.
func (r Request) ContentType() string { return cmp.Or(r.Route.Consumes, "application/json") }

// Client sends requests on behalf of one caller. sdk.Client is the usual implementation.
type Client interface {
	// Send decodes a successful response into result.
	Send(ctx context.Context, request Request, result any) error
}

// Call performs the operation through c.
func (op Operation[In, Out]) Call(ctx context.Context, c Client, in In) (out Out, err error) {
	request, err := op.Encode(in)
	if err != nil {
		return out, fmt.Errorf("encode %s: %w", op.Pattern, err)
	}
	err = c.Send(ctx, request, &out)
	return out, err
}

// Encode returns the request for an input. It fails if a path parameter is empty, which would select
// another route.
func (op Operation[In, Out]) Encode(in In) (r Request, err error) {
	r = Request{Route: op.Route, Path: op.Path()}
	query := url.Values{}
	for _, p := range op.params {
		values, err := p.format(reflect.ValueOf(in))
		switch {
		case err != nil:
			return r, err
		case p.InPath && values[0] == "":
			return r, fmt.Errorf("%s is required", p.Name)
		case p.InPath:
			r.Path = strings.Replace(r.Path, "{"+p.Name+"}", url.PathEscape(values[0]), 1)
		case len(values) > 0:
			query[p.Name] = values
		}
	}
	if len(query) > 0 {
		r.Path += "?" + query.Encode()
	}
	if verbatim, ok := any(in).(interface{ Bytes() []byte }); ok {
		r.Body = verbatim.Bytes()
	} else if op.hasBody {
		r.Body, err = json.Marshal(in)
	}
	return r, err
}
