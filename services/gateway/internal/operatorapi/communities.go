package operatorapi

import (
	"context"
	"encoding/hex"
	"net/http"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// Values of the status and propagation fields.
const (
	statusCreated      = "created"
	statusExisted      = "existed"
	statusArchived     = "archived"
	statusUnarchived   = "unarchived"
	statusTransferred  = "transferred"
	statusAlreadyOwner = "already_owner"
	pending            = "pending"
)

// unixSeconds returns t in Unix seconds, or nil if t is nil.
func unixSeconds(t *timestamppb.Timestamp) *int64 {
	if t == nil {
		return nil
	}
	return new(t.GetSeconds())
}

type createResponse struct {
	CommunityID    string   `json:"community_id"`
	Host           string   `json:"host"`
	Status         string   `json:"status"`
	Owner          string   `json:"owner_pubkey,omitempty"`
	MaxCommunities uint32   `json:"max_communities_per_owner"`
	Differences    []string `json:"differences,omitempty"`
}

// createCommunity creates a community. If the host already has one and create_only is false, it
// makes initial_owner_pubkey its owner instead.
func (a *API) createCommunity(ctx context.Context, _ *http.Request, body []byte) (any, error) {
	var params struct {
		Host        string   `json:"host"`
		Aliases     []string `json:"aliases"`
		Owner       string   `json:"initial_owner_pubkey"`
		CreateOnly  bool     `json:"create_only"`
		Access      string   `json:"access"`
		Name        string   `json:"name"`
		Description string   `json:"description"`
	}
	if err := httpapi.DecodeJSON(body, &params); err != nil {
		return nil, err
	}
	if err := a.validateHosts(append([]string{params.Host}, params.Aliases...)...); err != nil {
		return nil, err
	}
	request := &ingestv1.CreateCommunityRequest{
		Host: params.Host, Aliases: params.Aliases, Name: params.Name, Description: params.Description,
		Existing: ingestv1.Existing_EXISTING_ROTATE_OWNER,
	}
	if params.CreateOnly {
		if params.Owner == "" {
			return nil, fault.New(fault.Invalid, "create_only requires initial_owner_pubkey")
		}
		request.Existing = ingestv1.Existing_EXISTING_REFUSE
	}
	var err error
	if params.Owner != "" {
		if request.Owner, err = parseOwner(params.Owner, "initial_owner_pubkey"); err != nil {
			return nil, err
		}
	}
	if request.Access, err = parseAccess(params.Access, params.Owner != ""); err != nil {
		return nil, err
	}
	resp, err := a.Directory.CreateCommunity(ctx, request)
	if err != nil {
		return nil, a.withLimit(ctx, err, request.GetOwner())
	}
	host, err := a.Directory.GetHost(ctx, &ingestv1.GetHostRequest{Host: params.Host})
	if err != nil {
		return nil, err
	}
	result := createResponse{
		CommunityID: resp.GetUuid(), Host: host.GetHost(), Status: statusCreated, Owner: hex.EncodeToString(resp.GetOwner()),
		MaxCommunities: resp.GetMaxCommunitiesPerOwner(), Differences: resp.GetDifferences(),
	}
	if !resp.GetCreated() {
		result.Status = statusExisted
	}
	return result, nil
}

// parseAccess parses the access field. It defaults to closed if the community has an owner, and to
// open otherwise.
func parseAccess(text string, owned bool) (ingestv1.Access, error) {
	switch {
	case text == "closed" && !owned:
		return 0, fault.New(fault.Invalid, "a closed community requires initial_owner_pubkey")
	case text == "closed", text == "" && owned:
		return ingestv1.Access_ACCESS_CLOSED, nil
	case text == "public":
		return ingestv1.Access_ACCESS_PUBLIC, nil
	case text == "open", text == "":
		return ingestv1.Access_ACCESS_OPEN, nil
	}
	return 0, fault.New(fault.Invalid, "access must be open, closed or public")
}

// withLimit adds the owner's quota to a limit_reached error.
func (a *API) withLimit(ctx context.Context, err error, owner []byte) error {
	known := fault.From(err)
	if known.Reason != fault.Exists || !strings.HasPrefix(known.Message, "limit_reached: ") {
		return err
	}
	owned, listErr := a.Directory.ListOwned(ctx, &ingestv1.ListOwnedRequest{Owner: owner})
	if listErr != nil {
		return err
	}
	return &problemError{known, problem{MaxCommunities: owned.GetMaxCommunitiesPerOwner()}}
}

// listOwned lists the communities of an owner.
func (a *API) listOwned(ctx context.Context, r *http.Request, _ []byte) (any, error) {
	owner, err := parseOwner(r.URL.Query().Get("owner_pubkey"), "owner_pubkey")
	if err != nil {
		return nil, err
	}
	resp, err := a.Directory.ListOwned(ctx, &ingestv1.ListOwnedRequest{Owner: owner})
	if err != nil {
		return nil, err
	}
	type entry struct {
		CommunityID string `json:"community_id"`
		Host        string `json:"host"`
		CreatedAt   *int64 `json:"created_at"`
		ArchivedAt  *int64 `json:"archived_at"`
	}
	entries := make([]entry, 0, len(resp.GetCommunities()))
	for _, c := range resp.GetCommunities() {
		entries = append(entries, entry{
			c.GetUuid(), c.GetHost(), unixSeconds(c.GetCreateTime()), unixSeconds(c.GetArchiveTime()),
		})
	}
	return struct {
		Owner          string  `json:"owner_pubkey"`
		MaxCommunities uint32  `json:"max_communities_per_owner"`
		Communities    []entry `json:"communities"`
	}{hex.EncodeToString(owner), resp.GetMaxCommunitiesPerOwner(), entries}, nil
}

// availability reports whether a community can be created for a host.
func (a *API) availability(ctx context.Context, r *http.Request, _ []byte) (any, error) {
	params := r.URL.Query().Get("host")
	resp, err := a.Directory.GetHost(ctx, &ingestv1.GetHostRequest{Host: params})
	if err != nil {
		return nil, err
	}
	result := struct {
		Host        string  `json:"host"`
		Normalized  string  `json:"normalized_host"`
		Available   bool    `json:"available"`
		CommunityID *string `json:"community_id"`
		Retired     bool    `json:"retired"`
	}{
		Host: params, Normalized: resp.GetHost(), Available: resp.GetAvailable() && !a.OwnsHost(params),
		Retired: resp.GetRetired(),
	}
	if id := resp.GetUuid(); id != "" {
		result.CommunityID = &id
	}
	return result, nil
}

// archiveResponse is the response of the archive and unarchive endpoints.
type archiveResponse struct {
	CommunityID string `json:"community_id"`
	Host        string `json:"host"`
	ArchivedAt  *int64 `json:"archived_at"`
	Status      string `json:"status"`
}

// ownedRequest identifies a community and its expected owner in a request.
type ownedRequest struct {
	CommunityID string `json:"community_id"`
	Host        string `json:"host"`
	Owner       string `json:"owner_pubkey"`
}

func (o *ownedRequest) parse() (*ingestv1.CommunityRef, []byte, error) {
	if o.Owner == "" {
		return nil, nil, fault.New(fault.Invalid, "owner_pubkey is required; if the community has no owner, "+
			"assign one by repeating the create request with initial_owner_pubkey")
	}
	owner, err := parseOwner(o.Owner, "owner_pubkey")
	return refOf(o.CommunityID, o.Host), owner, err
}

// archiveCommunity disables a community. If the gateways could not be notified, it returns 503 even
// though the change is committed. Repeating the request notifies them again.
func (a *API) archiveCommunity(ctx context.Context, _ *http.Request, body []byte) (any, error) {
	var params ownedRequest
	if err := httpapi.DecodeJSON(body, &params); err != nil {
		return nil, err
	}
	ref, owner, err := params.parse()
	if err != nil {
		return nil, err
	}
	resp, err := a.Directory.ArchiveCommunity(ctx, &ingestv1.ArchiveCommunityRequest{Community: ref, Owner: owner})
	if err != nil {
		return nil, err
	}
	result := archiveResponse{resp.GetUuid(), resp.GetHost(), unixSeconds(resp.GetArchiveTime()), statusArchived}
	if !resp.GetAnnounced() {
		return nil, &problemError{
			fault.New(fault.Overloaded, "the community is archived; open connections end within 30 seconds"),
			problem{pendingArchive: &pendingArchive{pending, result}},
		}
	}
	return result, nil
}

// unarchiveCommunity undoes archiveCommunity.
func (a *API) unarchiveCommunity(ctx context.Context, _ *http.Request, body []byte) (any, error) {
	var params ownedRequest
	if err := httpapi.DecodeJSON(body, &params); err != nil {
		return nil, err
	}
	ref, owner, err := params.parse()
	if err != nil {
		return nil, err
	}
	resp, err := a.Directory.UnarchiveCommunity(ctx, &ingestv1.UnarchiveCommunityRequest{Community: ref, Owner: owner})
	if err != nil {
		return nil, err
	}
	return archiveResponse{resp.GetUuid(), resp.GetHost(), nil, statusUnarchived}, nil
}

// transferCommunity changes a community's owner.
func (a *API) transferCommunity(ctx context.Context, _ *http.Request, body []byte) (any, error) {
	var params struct {
		CommunityID string `json:"community_id"`
		Host        string `json:"host"`
		NewOwner    string `json:"new_owner_pubkey"`
		Expected    string `json:"expected_owner_pubkey"`
	}
	if err := httpapi.DecodeJSON(body, &params); err != nil {
		return nil, err
	}
	to, err := parseOwner(params.NewOwner, "new_owner_pubkey")
	if err != nil {
		return nil, err
	}
	from, err := parseOwner(params.Expected, "expected_owner_pubkey")
	if err != nil {
		return nil, err
	}
	resp, err := a.Directory.TransferCommunity(ctx, &ingestv1.TransferCommunityRequest{
		Community: refOf(params.CommunityID, params.Host), NewOwner: to, ExpectedOwner: from,
	})
	if err != nil {
		return nil, a.withLimit(ctx, err, to)
	}
	result := struct {
		CommunityID string `json:"community_id"`
		NewOwner    string `json:"new_owner_pubkey"`
		Status      string `json:"status"`
		Previous    string `json:"previous_owner,omitempty"`
	}{resp.GetUuid(), hex.EncodeToString(to), statusTransferred, hex.EncodeToString(resp.GetPreviousOwner())}
	if !resp.GetTransferred() {
		result.Status = statusAlreadyOwner
	}
	return result, nil
}

var stages = map[ingestv1.DeletionStage]string{
	ingestv1.DeletionStage_DELETION_STAGE_REQUESTED: "requested",
	ingestv1.DeletionStage_DELETION_STAGE_PURGING:   "purging",
	ingestv1.DeletionStage_DELETION_STAGE_DELETED:   "deleted",
}

// deleteCommunity starts deleting an archived community. Repeating the request returns the
// progress.
func (a *API) deleteCommunity(ctx context.Context, _ *http.Request, body []byte) (any, error) {
	var params struct {
		ownedRequest
		RequestID string `json:"request_id"`
	}
	if err := httpapi.DecodeJSON(body, &params); err != nil {
		return nil, err
	}
	ref, owner, err := params.parse()
	if err != nil {
		return nil, err
	}
	resp, err := a.Directory.DeleteCommunity(ctx,
		&ingestv1.DeleteCommunityRequest{Community: ref, Owner: owner, RequestId: params.RequestID})
	if err != nil {
		return nil, err
	}
	return struct {
		CommunityID string `json:"community_id"`
		Host        string `json:"host"`
		RequestID   string `json:"request_id"`
		Stage       string `json:"stage"`
		RequestedAt *int64 `json:"requested_at"`
		Removed     uint64 `json:"removed"`
	}{
		resp.GetUuid(), resp.GetHost(), params.RequestID, stages[resp.GetStage()], unixSeconds(resp.GetRequestTime()),
		resp.GetRemoved(),
	}, nil
}

type aliasRequest struct {
	CommunityID string `json:"community_id"`
	Host        string `json:"host"`
	Alias       string `json:"alias"`
}

type aliasResponse struct {
	Alias  string `json:"alias"`
	Status string `json:"status"`
}

// addAlias adds a host to a community.
func (a *API) addAlias(ctx context.Context, _ *http.Request, body []byte) (any, error) {
	var params aliasRequest
	if err := httpapi.DecodeJSON(body, &params); err != nil {
		return nil, err
	}
	if err := a.validateHosts(params.Alias); err != nil {
		return nil, err
	}
	resp, err := a.Directory.PutHost(ctx,
		&ingestv1.PutHostRequest{Community: refOf(params.CommunityID, params.Host), Alias: params.Alias})
	if err != nil {
		return nil, err
	}
	status := "added"
	if !resp.GetAdded() {
		status = statusExisted
	}
	return aliasResponse{params.Alias, status}, nil
}

// removeAlias removes a host from a community.
func (a *API) removeAlias(ctx context.Context, _ *http.Request, body []byte) (any, error) {
	var params aliasRequest
	if err := httpapi.DecodeJSON(body, &params); err != nil {
		return nil, err
	}
	if _, err := a.Directory.RemoveHost(ctx, &ingestv1.RemoveHostRequest{
		Community: refOf(params.CommunityID, params.Host), Alias: params.Alias,
	}); err != nil {
		return nil, err
	}
	return aliasResponse{params.Alias, "removed"}, nil
}

// releaseHost makes a deleted community's host available for reuse.
func (a *API) releaseHost(ctx context.Context, _ *http.Request, body []byte) (any, error) {
	var params struct {
		Host string `json:"host"`
	}
	if err := httpapi.DecodeJSON(body, &params); err != nil {
		return nil, err
	}
	resp, err := a.Directory.ReleaseHost(ctx, &ingestv1.ReleaseHostRequest{Host: params.Host})
	if err != nil {
		return nil, err
	}
	status := "released"
	if !resp.GetReleased() {
		status = "free"
	}
	return struct {
		Host   string `json:"host"`
		Status string `json:"status"`
	}{params.Host, status}, nil
}
