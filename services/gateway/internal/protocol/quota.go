package protocol

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/nostr"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
)

// Only clients with access draw on a community's quotas, so that non-members cannot exhaust those
// of a closed community.

func (s *Socket) checkEventRate(size int, now time.Time) error {
	if err := s.client.CheckEvent(size, now); err != nil || s.requestPrincipal() == nil {
		return err
	}
	if err := s.client.CheckPersonEvent(s.sender(s.Principal()), size, now); err != nil {
		return err
	}
	return s.client.CheckQuota(s.community.ID, quota.EventRate, now)
}

func (s *Socket) checkRequestRate(now time.Time) error {
	if err := s.client.CheckRequest(now); err != nil || s.requestPrincipal() == nil {
		return err
	}
	if err := s.client.CheckPersonRequest(s.sender(s.Principal()), now); err != nil {
		return err
	}
	return s.client.CheckQuota(s.community.ID, quota.ReqRate, now)
}

// sender identifies whom the requests of p are charged to, by its first key. p may be nil.
func (s *Socket) sender(p *commonv1.Principal) ratelimit.Sender {
	sender := ratelimit.Sender{Community: s.community.ID}
	if keys := p.GetPubkeys(); len(keys) > 0 {
		sender.Key = nostr.PubKey(keys[0])
	}
	if agents := s.auth.agents.Load(); agents != nil {
		sender.Owner = (*agents)[sender.Key]
	}
	return sender
}
