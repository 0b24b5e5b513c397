package search

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/directory"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// ResolveCommunity implements searchv1.SearchServiceServer.
func (s *Service) ResolveCommunity(
	ctx context.Context, req *searchv1.ResolveCommunityRequest,
) (resp *searchv1.ResolveCommunityResponse, err error) {
	end, err := s.beginRequest(ctx, callResolve)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	c, err := s.directory.Resolve(ctx, req.GetHost(), directory.MinVersion{
		Community: tenant.ID(req.GetCommunity()), Version: req.GetMinAclVersion(),
	})
	if err != nil {
		return nil, err
	}
	return &searchv1.ResolveCommunityResponse{
		Community: int64(c.ID), Name: c.Name, Description: c.Description, Icon: c.Icon,
		Closed: c.Closed, Public: c.Public, Hosts: c.Hosts, AclVersion: c.Version,
		MinPow: c.MinPoW, BlockedNetworks: c.BlockedNetworks, Owner: c.Owner, Uuid: c.UUID, Quotas: c.Quotas,
		RetentionDays: c.RetentionDays,
	}, nil
}

// maxPeerChecks limits the number of keys times the number of peers in a CheckAccess request.
const maxPeerChecks = 8192

// parseAccessRequest returns the keys to check and the possible peers of guests.
func parseAccessRequest(req *searchv1.CheckAccessRequest) (keys, peers []nostr.PubKey, err error) {
	keys, err = parseKeys(req.GetPubkeys(), maxAccessKeys)
	if err != nil {
		return nil, nil, err
	}
	if req.GetCommunity() <= 0 {
		return nil, nil, errNoCommunity
	}
	peers, err = parseKeys(req.GetPeers(), maxPeerChecks/max(len(keys), 1))
	return keys, peers, err
}

// parseChannelChecks resolves the checks' indexes into keys.
func parseChannelChecks(list []*searchv1.ChannelCheck, keys []nostr.PubKey) ([]store.ChannelCheck, error) {
	if len(list) > maxAccessKeys {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("got %d channel checks, maximum is %d", len(list), maxAccessKeys))
	}
	checks := make([]store.ChannelCheck, len(list))
	for i, check := range list {
		if int(check.GetKey()) >= len(keys) {
			return nil, fault.New(fault.Invalid, "a channel check refers to a key that is not in the request")
		}
		checks[i].Key = keys[check.GetKey()]
		if nostr.ValidChannelID(check.GetChannel()) {
			checks[i].Channel = check.GetChannel()
		}
	}
	return checks, nil
}

// channelPermissions answers the checks for which topic was read.
func channelPermissions(topic *store.Topic, checks []store.ChannelCheck) []*searchv1.ChannelPermission {
	permissions := make([]*searchv1.ChannelPermission, len(checks))
	for i, ch := range topic.Checked {
		permissions[i] = &searchv1.ChannelPermission{Allowed: topic.Reads(ch, checks[i].Key)}
		if ch != nil {
			permissions[i].ChannelId = ch.ID
			permissions[i].AclVersion = ch.Version
		}
	}
	return permissions
}

// CheckAccess implements searchv1.SearchServiceServer.
func (s *Service) CheckAccess(
	ctx context.Context, req *searchv1.CheckAccessRequest,
) (resp *searchv1.CheckAccessResponse, err error) {
	end, err := s.beginRequest(ctx, callAccess)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	keys, candidates, err := parseAccessRequest(req)
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	checks, err := parseChannelChecks(req.GetChannelChecks(), keys)
	if err != nil {
		return nil, err
	}
	topic, err := s.directory.Access(ctx, tenant.ID(req.GetCommunity()), req.GetChannel(), keys, store.MinState{
		Community: req.GetMinCommunityAclVersion(), Channel: req.GetMinChannelAclVersion(), Time: req.GetMinTime(),
	}, checks...)
	if err != nil {
		return nil, err
	}
	resp = &searchv1.CheckAccessResponse{
		Allowed: topic.Allowed(req.GetChannel(), keys), Moderator: topic.CanModerate(keys),
		ValidUntil: topic.ValidUntil(keys), Lapsed: topic.Lapsed, ChannelPermissions: channelPermissions(&topic, checks),
		CommunityAclVersion: topic.CommunityVersion, CommunityNotFound: !topic.Community.Active, Epoch: topic.Epoch,
	}
	var guests []nostr.PubKey
	for _, key := range keys {
		if topic.Users[key].LockedOut {
			resp.Banned = append(resp.Banned, key[:])
		}
		if topic.Users[key].Role == access.RoleGuest {
			guests = append(guests, key)
		}
	}
	peers, err := s.store.Peers(ctx, tenant.ID(req.GetCommunity()), guests, candidates)
	if err != nil {
		return nil, err
	}
	for _, key := range guests {
		resp.Guests = append(resp.Guests, &searchv1.Guest{Pubkey: key[:], Peers: peers[key]})
	}
	for _, a := range topic.Agents {
		resp.Agents = append(resp.Agents, &searchv1.Agent{Pubkey: a.Key[:], Owner: a.Owner[:], Provisional: a.Provisional})
	}
	if topic.Channel != nil {
		resp.ChannelId = topic.Channel.ID
		resp.ChannelAclVersion = topic.Channel.Version
	}
	return resp, nil
}
