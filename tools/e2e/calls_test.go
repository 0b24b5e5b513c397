package e2e_test

import (
	"context"
	"encoding/json"

	"github.com/apiary-relay/apiary/pkg/api"
)

// errOf discards an operation's response.
func errOf[Out any](_ Out, err error) error { return err }

// callPath is for requests that no operation can express. request is nil, the body's bytes, or a value to
// send as JSON.
func callPath(ctx context.Context, c api.Client, method, path string, request, result any) (err error) {
	body, isBytes := request.([]byte)
	if !isBytes && request != nil {
		if body, err = json.Marshal(request); err != nil {
			return err
		}
	}
	return c.Send(ctx, api.Request{Route: &api.Route{Pattern: method + " " + path}, Path: path, Body: body}, result)
}
