package session

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/quota"
)

// Only clients with access draw on a community's quotas, so that non-members cannot exhaust those
// of a closed community.

func (s *Session) checkEventRate(size int, now time.Time) error {
	if err := s.client.CheckEvent(size, now); err != nil || s.requestPrincipal() == nil {
		return err
	}
	return s.client.CheckQuota(s.community.ID, quota.EventRate, now)
}

func (s *Session) checkRequestRate(now time.Time) error {
	if err := s.client.CheckRequest(now); err != nil || s.requestPrincipal() == nil {
		return err
	}
	return s.client.CheckQuota(s.community.ID, quota.ReqRate, now)
}
