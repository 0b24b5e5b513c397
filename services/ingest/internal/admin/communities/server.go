package communities

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const maxRequestIDBytes = 128

// Server serves the operator's operations on communities. It is safe for concurrent use.
type Server struct {
	Store *Store
	// Announce notifies gateways that a community was archived. It must not block.
	Announce func(context.Context, txn.Revocation) error
	// WakePurge starts the purge job ahead of schedule. It must not block.
	WakePurge func()
}

// Handle registers the operations.
func (s *Server) Handle(m *httpapi.Mux) {
	handle(m, api.ListCommunities, s.list)
	handle(m, api.ListOwnedCommunities, s.listOwned)
	handle(m, api.CheckHost, s.checkHost)
	handle(m, api.CreateCommunity, s.create)
	handle(m, api.ArchiveCommunity, s.archive)
	handle(m, api.UnarchiveCommunity, s.unarchive)
	handle(m, api.TransferCommunity, s.transfer)
	handle(m, api.DeleteCommunity, s.delete)
	handle(m, api.ReconnectClients, s.reconnect)
	handle(m, api.RenameCommunity, s.rename)
	handle(m, api.AddAlias, s.addAlias)
	handle(m, api.RemoveAlias, s.removeAlias)
	handle(m, api.ReleaseHost, s.release)
	handle(m, api.ListCommunityMembers, s.listMembers)
	handle(m, api.PutCommunityMember, s.putMember)
	handle(m, api.RemoveCommunityMember, s.removeMember)
	handle(m, api.InviteOwner, s.inviteOwner)
}

// handle registers fn, and explains the store's errors to the operator.
func handle[In, Out any](m *httpapi.Mux, op api.Operation[In, Out], fn func(context.Context, In) (Out, error)) {
	m.Handle(op, func(ctx context.Context, _ httpapi.Caller, in In) (Out, error) {
		out, err := fn(ctx, in)
		return out, Explain(err)
	})
}

func (s *Server) create(ctx context.Context, in api.CommunityRequest) (out api.CreatedCommunity, err error) {
	spec, err := parseSpec(ctx, in)
	if err != nil {
		return out, err
	}
	result, err := s.Store.CreateCommunity(ctx, spec)
	return api.CreatedCommunity{
		CommunityID: result.UUID, Host: in.Host, Status: either(result.Created, "created", "existed"),
		Owner: result.Owner, MaxCommunities: s.Store.maxOwned, Differences: result.Differences,
	}, err
}

func either(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

func (s *Server) checkHost(ctx context.Context, in api.HostQuery) (out api.Availability, err error) {
	host, err := parseHost(in.Host)
	if err != nil {
		return out, err
	}
	c, retired, err := s.Store.Host(ctx, host)
	out = api.Availability{
		Host: in.Host, Normalized: host, Available: c == nil && !retired && CheckNewHost(ctx, host) == nil, Retired: retired,
	}
	if c != nil {
		out.CommunityID = &c.UUID
	}
	return out, err
}

func (s *Server) listOwned(ctx context.Context, in api.OwnerQuery) (out api.OwnedCommunities, err error) {
	owner, err := parseKey(in.Owner, "owner_pubkey")
	if err != nil {
		return out, err
	}
	list, err := s.Store.ListOwned(ctx, owner)
	out = api.OwnedCommunities{Owner: owner, MaxCommunities: s.Store.maxOwned, Communities: []api.OwnedCommunity{}}
	for _, c := range list {
		out.Communities = append(out.Communities, api.OwnedCommunity{
			CommunityID: c.UUID, Host: c.Host(), CreatedAt: c.Created.UTC(), ArchivedAt: inUTC(c.Archived),
		})
	}
	return out, err
}

func inUTC(t *time.Time) *time.Time {
	if t == nil {
		return nil
	}
	return new(t.UTC())
}

// resolveOwned returns a community and its expected owner, which is nil if any owner will do.
func (s *Server) resolveOwned(ctx context.Context, in api.OwnedRef) (tenant.ID, *nostr.PubKey, error) {
	owner, err := parseExpectedOwner(in.Owner, "owner_pubkey", in.AnyOwner)
	if err != nil {
		return 0, nil, err
	}
	id, err := s.Store.Resolve(ctx, in.CommunityRef)
	return id, owner, err
}

func (s *Server) archive(ctx context.Context, in api.OwnedRef) (out api.Archived, err error) {
	id, owner, err := s.resolveOwned(ctx, in)
	if err != nil {
		return out, err
	}
	c, version, err := s.Store.ArchiveCommunity(ctx, id, owner)
	if err != nil {
		return out, err
	}
	out = api.Archived{CommunityID: c.UUID, Host: c.Host(), ArchivedAt: inUTC(c.Archived), Status: "archived"}
	// If the announcement is lost, the gateways' periodic revalidation closes the connections.
	if err := s.Announce(ctx, txn.Revocation{Community: id, All: true, ACLVersion: version}); err != nil {
		return out, &httpapi.DetailedError{
			Cause: fault.New(fault.Overloaded, "the community is archived; open connections end within 30 seconds"),
			Details: api.ErrorDetails{
				Propagation: "pending", CommunityID: out.CommunityID, Host: out.Host, ArchivedAt: out.ArchivedAt,
				Status: out.Status,
			},
		}
	}
	return out, nil
}

func (s *Server) unarchive(ctx context.Context, in api.OwnedRef) (out api.Archived, err error) {
	id, owner, err := s.resolveOwned(ctx, in)
	if err != nil {
		return out, err
	}
	c, err := s.Store.UnarchiveCommunity(ctx, id, owner)
	return api.Archived{CommunityID: c.UUID, Host: c.Host(), Status: "active"}, err
}

func (s *Server) reconnect(ctx context.Context, in api.CommunityRef) (out api.Empty, err error) {
	id, err := s.Store.Resolve(ctx, in)
	if err != nil {
		return out, err
	}
	if err := s.Announce(ctx, txn.Revocation{Community: id, Reconnect: true}); err != nil {
		return out, fault.Wrap(fault.Overloaded, "cannot reach the gateways, because NATS is unavailable", err)
	}
	return out, nil
}

func (s *Server) transfer(ctx context.Context, in api.TransferRequest) (out api.Transferred, err error) {
	to, err := parseKey(in.NewOwner, "new_owner_pubkey")
	if err != nil {
		return out, err
	}
	expected, err := parseExpectedOwner(in.ExpectedOwner, "expected_owner_pubkey", in.AnyOwner)
	if err != nil {
		return out, err
	}
	id, err := s.Store.Resolve(ctx, in.CommunityRef)
	if err != nil {
		return out, err
	}
	result, err := s.Store.TransferCommunity(ctx, id, to, expected)
	return api.Transferred{
		CommunityID: result.UUID, NewOwner: to, Status: either(result.Changed, "transferred", "already_owner"),
		Previous: result.Previous,
	}, err
}

func (s *Server) delete(ctx context.Context, in api.DeletionRequest) (out api.Deletion, err error) {
	owner, err := parseExpectedOwner(in.Owner, "owner_pubkey", false)
	if err != nil {
		return out, err
	}
	ref, err := parseRef(in.CommunityRef)
	switch {
	case err != nil:
		return out, err
	case in.Acknowledgement != 0 && in.Acknowledgement != api.DeletionAcknowledgement:
		return out, fault.New(fault.Invalid, "acknowledgement_version must be 1")
	case in.RequestID == "":
		return out, fault.New(fault.Invalid, "request_id is required")
	case len(in.RequestID) > maxRequestIDBytes || strings.ContainsRune(in.RequestID, 0):
		return out, fault.New(fault.Invalid, fmt.Sprintf("request_id must be text of at most %d bytes", maxRequestIDBytes))
	}
	d, err := s.Store.DeleteCommunity(ctx, ref, *owner, in.RequestID)
	out = api.Deletion{
		CommunityID: d.UUID, Host: d.Host(), RequestID: in.RequestID, RequestedAt: d.Requested.Unix(), Removed: d.Removed,
	}
	switch {
	case err != nil:
	case d.Finished:
		out.Stage = "deleted"
	case d.Started:
		out.Stage = "purging"
	default:
		out.Stage = "requested"
		s.WakePurge()
	}
	out.Status = out.Stage
	return out, err
}

func (s *Server) rename(ctx context.Context, in api.RenameRequest) (out api.Renamed, err error) {
	if err := CheckNewHost(ctx, in.NewHost); err != nil {
		return out, err
	}
	id, err := s.Store.Resolve(ctx, in.CommunityRef)
	if err != nil {
		return out, err
	}
	renamed, err := s.Store.Rename(ctx, id, in.NewHost, ByCommand)
	return api.Renamed{Host: in.NewHost, Status: either(renamed, "renamed", "unchanged")}, err
}

func (s *Server) addAlias(ctx context.Context, in api.AliasRequest) (out api.Alias, err error) {
	if err := CheckNewHost(ctx, in.Alias); err != nil {
		return out, err
	}
	id, err := s.Store.Resolve(ctx, in.CommunityRef)
	if err != nil {
		return out, err
	}
	added, err := s.Store.AddHost(ctx, id, in.Alias)
	return api.Alias{Alias: in.Alias, Status: either(added, "added", "existed")}, err
}

func (s *Server) removeAlias(ctx context.Context, in api.AliasRequest) (out api.Alias, err error) {
	alias, err := parseHost(in.Alias)
	if err != nil {
		return out, err
	}
	id, err := s.Store.Resolve(ctx, in.CommunityRef)
	if err != nil {
		return out, err
	}
	return api.Alias{Alias: in.Alias, Status: "removed"}, s.Store.RemoveHost(ctx, id, alias)
}

func (s *Server) release(ctx context.Context, in api.HostRequest) (out api.Released, err error) {
	host, err := parseHost(in.Host)
	if err != nil {
		return out, err
	}
	released, err := s.Store.ReleaseHost(ctx, host)
	return api.Released{Host: in.Host, Status: either(released, "released", "free")}, err
}

func (s *Server) resolveMember(ctx context.Context, in api.MemberRef) (tenant.ID, nostr.PubKey, error) {
	key, err := parseKey(in.PubKey, "pubkey")
	if err != nil {
		return 0, key, err
	}
	id, err := s.Store.Resolve(ctx, in.CommunityRef)
	return id, key, err
}

func (s *Server) putMember(ctx context.Context, in api.MemberRequest) (out api.Empty, err error) {
	role := policy.Role(in.Role)
	if !slices.Contains([]policy.Role{policy.RoleOwner, policy.RoleAdmin, policy.RoleMember, policy.RoleGuest}, role) {
		return out, fault.New(fault.Invalid, "role must be owner, admin, member or guest")
	}
	id, key, err := s.resolveMember(ctx, in.MemberRef)
	if err == nil {
		_, err = s.Store.PutMember(ctx, id, key, role)
	}
	return out, err
}

func (s *Server) removeMember(ctx context.Context, in api.MemberRef) (out api.Removal, err error) {
	id, key, err := s.resolveMember(ctx, in)
	if err != nil {
		return out, err
	}
	result, err := s.Store.RemoveMember(ctx, id, key)
	return api.Removal{Removed: result.Removed, AdmittedBy: result.AdmittedBy}, err
}

func (s *Server) inviteOwner(ctx context.Context, in api.CommunityRef) (out api.OwnerInvite, err error) {
	id, err := s.Store.Resolve(ctx, in)
	if err == nil {
		out.Code, err = s.Store.InviteOwner(ctx, id)
	}
	return out, err
}
