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
	err = op.Route.call(ctx, c, in, &out)
	return out, err
}

func (r *Route) call(ctx context.Context, c Client, in, out any) error {
	request, err := r.Encode(in)
	if err != nil {
		return fmt.Errorf("encode %s: %w", r.Pattern, err)
	}
	return c.Send(ctx, request, out)
}

// Encode returns the request for an input, which must be of type r.In. It fails if a path parameter is empty,
// which would select another route.
func (r *Route) Encode(in any) (request Request, err error) {
	request = Request{Route: r, Path: r.Path()}
	query := url.Values{}
	for _, p := range r.params {
		values, err := p.format(reflect.ValueOf(in))
		switch {
		case err != nil:
			return request, err
		case p.InPath && values[0] == "":
			return request, fmt.Errorf("%s is required", p.Name)
		case p.InPath:
			request.Path = strings.Replace(request.Path, "{"+p.Name+"}", url.PathEscape(values[0]), 1)
		case len(values) > 0:
			query[p.Name] = values
		}
	}
	if len(query) > 0 {
		request.Path += "?" + query.Encode()
	}
	if verbatim, ok := in.(interface{ Bytes() []byte }); ok {
		request.Body = verbatim.Bytes()
	} else if r.hasBody {
		request.Body, err = json.Marshal(in)
	}
	return request, err
}
