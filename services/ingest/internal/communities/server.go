package communities

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nostrpb"
	"github.com/apiary-relay/apiary/pkg/quota"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// Server implements ingestv1.DirectoryServiceServer. It is safe for concurrent use.
type Server struct {
	ingestv1.UnimplementedDirectoryServiceServer
	Store *Store
	// Announce notifies gateways that a community was archived. It must not block.
	Announce func(context.Context, txn.Revocation) error
	// WakePurge starts the purge job ahead of schedule. It must not block.
	WakePurge func()
}

// CreateCommunity creates a community for a host, or returns the existing one.
func (s *Server) CreateCommunity(
	ctx context.Context, req *ingestv1.CreateCommunityRequest,
) (*ingestv1.CreateCommunityResponse, error) {
	c, err := parseSpec(req)
	if err != nil {
		return nil, err
	}
	result, err := s.Store.CreateCommunity(ctx, c)
	if err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.CreateCommunityResponse{
		Community: result.ID, Created: result.Created, Uuid: result.UUID, Owner: keyBytes(result.Owner),
		Differences:            result.Differences,
		MaxCommunitiesPerOwner: uint32(s.Store.maxOwned),
	}, nil
}

// UpdateCommunity changes the settings that are set in the request.
func (s *Server) UpdateCommunity(
	ctx context.Context, req *ingestv1.UpdateCommunityRequest,
) (*ingestv1.UpdateCommunityResponse, error) {
	community, err := s.community(ctx, req.GetHost())
	if err != nil {
		return nil, err
	}
	if err := checkProfile(req.GetName(), req.GetDescription()); err != nil {
		return nil, err
	}
	for name, value := range req.GetQuotas() {
		if err := quota.Check(name, value); err != nil {
			return nil, fault.New(fault.Invalid, err.Error())
		}
	}
	change := Update{Name: req.Name, Description: req.Description, Quotas: req.GetQuotas()}
	switch req.GetAccess() {
	case ingestv1.Access_ACCESS_UNSPECIFIED:
	case ingestv1.Access_ACCESS_OPEN:
		change.Access = new(AccessOpen)
	case ingestv1.Access_ACCESS_CLOSED:
		change.Access = new(AccessClosed)
	case ingestv1.Access_ACCESS_PUBLIC:
		change.Access = new(AccessPublic)
	default:
		return nil, fault.New(fault.Invalid, "access must be open, closed or public")
	}
	switch req.GetUnknownKinds() {
	case ingestv1.UnknownKinds_UNKNOWN_KINDS_UNSPECIFIED:
	case ingestv1.UnknownKinds_UNKNOWN_KINDS_ALLOW:
		change.UnknownKinds = new(UnknownKindsAllow)
	case ingestv1.UnknownKinds_UNKNOWN_KINDS_REGISTRY_ONLY:
		change.UnknownKinds = new(UnknownKindsRegistryOnly)
	default:
		return nil, fault.New(fault.Invalid, "unknown_kinds must be allow or registry-only")
	}
	switch req.GetAgents() {
	case ingestv1.Agents_AGENTS_UNSPECIFIED:
	case ingestv1.Agents_AGENTS_ADMIT:
		change.Agents = new(AgentsAdmit)
	case ingestv1.Agents_AGENTS_REFUSE:
		change.Agents = new(AgentsRefuse)
	default:
		return nil, fault.New(fault.Invalid, "agents must be admit or refuse")
	}
	version, err := s.Store.UpdateCommunity(ctx, community, change)
	if err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.UpdateCommunityResponse{AclVersion: version}, nil
}

// PutMember adds a member or changes a member's role.
func (s *Server) PutMember(ctx context.Context, req *ingestv1.PutMemberRequest) (*ingestv1.PutMemberResponse, error) {
	community, pubkey, err := s.member(ctx, req.GetHost(), req.GetPubkey())
	if err != nil {
		return nil, err
	}
	role := policy.Role(req.GetRole())
	switch role {
	case policy.RoleOwner, policy.RoleAdmin, policy.RoleMember, policy.RoleGuest:
	default:
		return nil, fault.New(fault.Invalid, "role must be owner, admin, member or guest")
	}
	version, err := s.Store.PutMember(ctx, community, pubkey, role)
	if err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.PutMemberResponse{AclVersion: version}, nil
}

// InviteOwner creates a single-use invite for the owner role.
func (s *Server) InviteOwner(
	ctx context.Context, req *ingestv1.InviteOwnerRequest,
) (*ingestv1.InviteOwnerResponse, error) {
	community, err := s.community(ctx, req.GetHost())
	if err != nil {
		return nil, err
	}
	code, err := s.Store.InviteOwner(ctx, community)
	if err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.InviteOwnerResponse{Code: code}, nil
}

// RemoveMember removes a user from the community and its channels.
func (s *Server) RemoveMember(
	ctx context.Context, req *ingestv1.RemoveMemberRequest,
) (*ingestv1.RemoveMemberResponse, error) {
	community, pubkey, err := s.member(ctx, req.GetHost(), req.GetPubkey())
	if err != nil {
		return nil, err
	}
	result, err := s.Store.RemoveMember(ctx, community, pubkey)
	if err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.RemoveMemberResponse{
		AclVersion: result.ACLVersion, Removed: result.Removed, AdmittedBy: keyBytes(result.AdmittedBy),
	}, nil
}

// GetHost reports whether a host is available for a new community.
func (s *Server) GetHost(ctx context.Context, req *ingestv1.GetHostRequest) (*ingestv1.GetHostResponse, error) {
	host, err := parseHost(req.GetHost())
	if err != nil {
		return nil, err
	}
	c, retired, err := s.Store.Host(ctx, host)
	if err != nil {
		return nil, rpcError(err)
	}
	_, parseErr := parseNewHost(host)
	resp := &ingestv1.GetHostResponse{Host: host, Available: c == nil && !retired && parseErr == nil, Retired: retired}
	if c != nil {
		resp.Uuid = c.UUID
		resp.Quotas = c.Quotas
	}
	return resp, nil
}

// ListOwned lists the communities that a user owns.
func (s *Server) ListOwned(ctx context.Context, req *ingestv1.ListOwnedRequest) (*ingestv1.ListOwnedResponse, error) {
	owner, err := nostrpb.Fixed[nostr.PubKey](req.GetOwner(), "owner")
	if err != nil {
		return nil, err
	}
	list, err := s.Store.ListOwned(ctx, owner)
	if err != nil {
		return nil, rpcError(err)
	}
	resp := &ingestv1.ListOwnedResponse{MaxCommunitiesPerOwner: uint32(s.Store.maxOwned)}
	for i := range list {
		c := &list[i]
		resp.Communities = append(resp.Communities, &ingestv1.OwnedCommunity{
			Uuid: c.UUID, Host: c.Host(), CreateTime: timestamppb.New(c.Created), ArchiveTime: archiveTime(c),
		})
	}
	return resp, nil
}

func archiveTime(c *Community) *timestamppb.Timestamp {
	if c.Archived == nil {
		return nil
	}
	return timestamppb.New(*c.Archived)
}

// ArchiveCommunity stops serving a community.
func (s *Server) ArchiveCommunity(
	ctx context.Context, req *ingestv1.ArchiveCommunityRequest,
) (*ingestv1.ArchiveCommunityResponse, error) {
	owner, err := optionalKey(req.GetOwner(), "owner")
	if err != nil {
		return nil, err
	}
	id, err := s.find(ctx, req.GetCommunity())
	if err != nil {
		return nil, err
	}
	c, version, err := s.Store.ArchiveCommunity(ctx, id, owner)
	if err != nil {
		return nil, rpcError(err)
	}
	// If the announcement is lost, the gateways' periodic revalidation closes the connections.
	announceErr := s.Announce(ctx, txn.Revocation{Community: id, All: true, ACLVersion: version})
	return &ingestv1.ArchiveCommunityResponse{
		Uuid: c.UUID, Host: c.Host(), ArchiveTime: archiveTime(&c), Announced: announceErr == nil,
	}, nil
}

// ReconnectClients asks a community's clients to connect again.
func (s *Server) ReconnectClients(
	ctx context.Context, req *ingestv1.ReconnectClientsRequest,
) (*ingestv1.ReconnectClientsResponse, error) {
	id, err := s.find(ctx, req.GetCommunity())
	if err != nil {
		return nil, err
	}
	if err := s.Announce(ctx, txn.Revocation{Community: id, Reconnect: true}); err != nil {
		return nil, fault.Wrap(fault.Overloaded, "cannot reach the gateways, because NATS is unavailable", err)
	}
	return &ingestv1.ReconnectClientsResponse{}, nil
}

// UnarchiveCommunity undoes ArchiveCommunity.
func (s *Server) UnarchiveCommunity(
	ctx context.Context, req *ingestv1.UnarchiveCommunityRequest,
) (*ingestv1.UnarchiveCommunityResponse, error) {
	owner, err := optionalKey(req.GetOwner(), "owner")
	if err != nil {
		return nil, err
	}
	id, err := s.find(ctx, req.GetCommunity())
	if err != nil {
		return nil, err
	}
	c, err := s.Store.UnarchiveCommunity(ctx, id, owner)
	if err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.UnarchiveCommunityResponse{Uuid: c.UUID, Host: c.Host()}, nil
}

// TransferCommunity transfers a community to a new owner.
func (s *Server) TransferCommunity(
	ctx context.Context, req *ingestv1.TransferCommunityRequest,
) (*ingestv1.TransferCommunityResponse, error) {
	to, err := nostrpb.Fixed[nostr.PubKey](req.GetNewOwner(), "new_owner")
	if err != nil {
		return nil, err
	}
	expected, err := optionalKey(req.GetExpectedOwner(), "expected_owner")
	if err != nil {
		return nil, err
	}
	id, err := s.find(ctx, req.GetCommunity())
	if err != nil {
		return nil, err
	}
	result, err := s.Store.TransferCommunity(ctx, id, to, expected)
	if err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.TransferCommunityResponse{
		Uuid: result.UUID, Transferred: result.Changed, PreviousOwner: keyBytes(result.Previous),
	}, nil
}

// DeleteCommunity starts the deletion of an archived community, or reports its progress.
func (s *Server) DeleteCommunity(
	ctx context.Context, req *ingestv1.DeleteCommunityRequest,
) (*ingestv1.DeleteCommunityResponse, error) {
	owner, err := nostrpb.Fixed[nostr.PubKey](req.GetOwner(), "owner")
	if err != nil {
		return nil, err
	}
	ref, err := parseRef(req.GetCommunity())
	if err != nil {
		return nil, err
	}
	if req.GetRequestId() == "" {
		return nil, fault.New(fault.Invalid, "request_id is required")
	}
	if err := checkText("request_id", req.GetRequestId(), maxRequestIDBytes); err != nil {
		return nil, err
	}
	d, err := s.Store.DeleteCommunity(ctx, ref, owner, req.GetRequestId())
	if err != nil {
		return nil, rpcError(err)
	}
	resp := &ingestv1.DeleteCommunityResponse{
		Uuid: d.UUID, Host: d.Host(), RequestTime: timestamppb.New(d.Requested), Removed: d.Removed,
	}
	switch {
	case d.Finished:
		resp.Stage = ingestv1.DeletionStage_DELETION_STAGE_DELETED
	case d.Started:
		resp.Stage = ingestv1.DeletionStage_DELETION_STAGE_PURGING
	default:
		resp.Stage = ingestv1.DeletionStage_DELETION_STAGE_REQUESTED
		s.WakePurge()
	}
	return resp, nil
}

// PutHost adds an alias to a community.
func (s *Server) PutHost(ctx context.Context, req *ingestv1.PutHostRequest) (*ingestv1.PutHostResponse, error) {
	alias, err := parseNewHost(req.GetAlias())
	if err != nil {
		return nil, err
	}
	id, err := s.find(ctx, req.GetCommunity())
	if err != nil {
		return nil, err
	}
	added, err := s.Store.AddHost(ctx, id, alias)
	if err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.PutHostResponse{Added: added}, nil
}

// RemoveHost removes an alias from a community.
func (s *Server) RemoveHost(
	ctx context.Context, req *ingestv1.RemoveHostRequest,
) (*ingestv1.RemoveHostResponse, error) {
	alias, err := parseHost(req.GetAlias())
	if err != nil {
		return nil, err
	}
	id, err := s.find(ctx, req.GetCommunity())
	if err != nil {
		return nil, err
	}
	if err := s.Store.RemoveHost(ctx, id, alias); err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.RemoveHostResponse{}, nil
}

// ReleaseHost makes a deleted community's host available for reuse.
func (s *Server) ReleaseHost(
	ctx context.Context, req *ingestv1.ReleaseHostRequest,
) (*ingestv1.ReleaseHostResponse, error) {
	host, err := parseHost(req.GetHost())
	if err != nil {
		return nil, err
	}
	released, err := s.Store.ReleaseHost(ctx, host)
	if err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.ReleaseHostResponse{Released: released}, nil
}
