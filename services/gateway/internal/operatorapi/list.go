package operatorapi

import (
	"context"
	"net/http"

	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// listPageSize is the number of communities per page.
const listPageSize = 100

// listAll lists one page of all communities. The cursor parameter is the previous page's next.
func (a *API) listAll(ctx context.Context, r *http.Request, _ []byte) (any, error) {
	resp, err := a.Listing.ListCommunities(ctx,
		&searchv1.ListCommunitiesRequest{PageSize: listPageSize, PageToken: r.URL.Query().Get("cursor")})
	if err != nil {
		return nil, err
	}
	type entry struct {
		CommunityID string   `json:"community_id"`
		Hosts       []string `json:"hosts,omitempty"`
		Name        string   `json:"name"`
		Access      string   `json:"access"`
		Members     uint32   `json:"members"`
		CreatedAt   *int64   `json:"created_at"`
		ArchivedAt  *int64   `json:"archived_at"`
		Deleting    bool     `json:"deleting"`
	}
	entries := make([]entry, 0, len(resp.GetCommunities()))
	for _, c := range resp.GetCommunities() {
		access := "open"
		if c.GetClosed() {
			access = "closed"
		} else if c.GetPublic() {
			access = "public"
		}
		entries = append(entries, entry{
			c.GetUuid(), c.GetHosts(), c.GetName(), access, c.GetMembers(),
			unixSeconds(c.GetCreateTime()), unixSeconds(c.GetArchiveTime()), c.GetDeleting(),
		})
	}
	return map[string]any{"communities": entries, "next": resp.GetNextPageToken()}, nil
}
