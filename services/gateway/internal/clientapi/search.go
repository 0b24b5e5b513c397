package clientapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nostrpb"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

const (
	defaultHits   = 20
	maxSearchBody = 16 << 10
)

type searchRequest struct {
	Query    string       `json:"query"`
	Prefix   bool         `json:"prefix"`
	Sort     string       `json:"sort"`
	Kinds    []nostr.Kind `json:"kinds"`
	Channels []string     `json:"channels"`
	Limit    int          `json:"limit"`
	Cursor   string       `json:"cursor"`
}

type searchResponse struct {
	Hits       []searchHit `json:"hits"`
	NextCursor string      `json:"next_cursor,omitempty"`
}

type searchHit struct {
	Event   json.RawMessage `json:"event"`
	Edit    json.RawMessage `json:"edit,omitempty"`
	Snippet []fragment      `json:"snippet"`
}

type fragment struct {
	Text  string `json:"text"`
	Match bool   `json:"match,omitempty"`
}

// SearchText returns a page of full-text matches with highlighted snippets.
func (a *API) SearchText(w http.ResponseWriter, r *http.Request) {
	a.serve(w, r, a.members(maxSearchBody), func(ctx context.Context, req request) (any, error) {
		var body searchRequest
		if err := httpapi.DecodeJSON(req.Body, &body); err != nil {
			return nil, err
		}
		f, err := body.filter()
		if err != nil {
			return nil, err
		}
		if err := req.checkTokenRead(f); err != nil {
			return nil, err
		}
		if err := a.Queries.Validate(req.principal(), []nostr.Filter{f}); err != nil {
			return nil, err
		}
		resp, err := a.Queries.SearchText(ctx, req.queryCaller(), &searchv1.SearchTextRequest{
			Filter: nostrpb.FilterToProto(&f), Prefix: body.Prefix, Recent: body.Sort == "recent", Cursor: body.Cursor,
		})
		if err != nil {
			return nil, err
		}
		result := searchResponse{Hits: []searchHit{}, NextCursor: resp.GetNextCursor()}
		for _, h := range resp.GetHits() {
			hit := searchHit{Event: h.GetEvent(), Edit: h.GetEdit(), Snippet: []fragment{}}
			for _, part := range h.GetSnippet() {
				hit.Snippet = append(hit.Snippet, fragment{part.GetText(), part.GetMatch()})
			}
			result.Hits = append(result.Hits, hit)
		}
		return result, nil
	})
}

// filter validates the request and returns the equivalent NIP-50 filter.
func (r *searchRequest) filter() (nostr.Filter, error) {
	f := nostr.Filter{Search: r.Query, Kinds: r.Kinds, Limit: new(cmp.Or(r.Limit, defaultHits))}
	if len(r.Channels) > 0 {
		f.Tags = []nostr.TagCondition{{Name: 'h', Values: r.Channels}}
	}
	switch {
	case r.Query == "" || len(r.Query) > nostrpb.MaxSearch:
		return f, fault.New(fault.Invalid, fmt.Sprintf("query must have 1 to %d bytes", nostrpb.MaxSearch))
	case r.Sort != "" && r.Sort != "relevance" && r.Sort != "recent":
		return f, fault.New(fault.Invalid, "sort must be relevance or recent")
	case r.Limit < 0:
		return f, fault.New(fault.Invalid, "limit must not be negative")
	}
	return f, nil
}
