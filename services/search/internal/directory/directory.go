// Package directory resolves hosts to communities and reads the access state of topics. If the
// database is behind the version that the caller requires, it waits for it to catch up.
//
// Nothing is cached here. Gateways and fanout replicas cache the results because they receive the
// change notifications.
package directory

import (
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// Store reads from the database.
type Store interface {
	// CommunityByHost returns the community for the first registered host in hosts.
	CommunityByHost(ctx context.Context, hosts []string) (store.Community, bool, error)
	// TopicAccess returns a topic's access state for the given keys.
	TopicAccess(ctx context.Context, community tenant.ID, h string, keys []nostr.PubKey,
		checks ...store.ChannelCheck) (store.Topic, error)
}

// Directory performs lookups on a Store. It is safe for concurrent use.
type Directory struct {
	store Store
	wait  time.Duration
}

// New returns a Directory. wait is the maximum time allowed for a lagging database to catch up.
func New(s Store, wait time.Duration) *Directory { return &Directory{store: s, wait: wait} }

// errUnknownHost is returned for both unregistered and malformed hosts.
var errUnknownHost = fault.New(fault.NotFound, "no such community")

// MinVersion is the oldest acceptable state of one community. The zero value accepts any state.
type MinVersion struct {
	// Community is the community that the requirement applies to.
	Community tenant.ID
	// Version is the minimum ACL version.
	Version uint64
}

// behind reports whether c is an outdated result from a standby. A result for another community is
// acceptable because it cannot grant access to this one.
func (l MinVersion) behind(c *store.Community) bool {
	return c.Standby && c.ID == l.Community && c.Version < l.Version
}

// Resolve returns the community for host, trying it with its port first and then without. It fails
// with NotFound if the host is unknown or malformed or the community is archived. It fails with
// Overloaded if a standby does not reach want in time.
func (d *Directory) Resolve(ctx context.Context, host string, want MinVersion) (store.Community, error) {
	c, err := d.find(ctx, host, want)
	if err == nil && c.Archived {
		return store.Community{}, errUnknownHost
	}
	return c, err
}

// Find is like Resolve but includes archived communities and never waits. It is for operators.
func (d *Directory) Find(ctx context.Context, host string) (store.Community, error) {
	return d.find(ctx, host, MinVersion{})
}

func (d *Directory) find(ctx context.Context, host string, want MinVersion) (c store.Community, err error) {
	host, err = tenant.NormalizeHost(host)
	if err != nil {
		return store.Community{}, errUnknownHost
	}
	err = d.await(ctx, func() (bool, error) {
		var ok bool
		c, ok, err = d.store.CommunityByHost(ctx, tenant.Candidates(host))
		if err == nil && !ok {
			err = errUnknownHost
		}
		return err == nil && want.behind(&c), err
	})
	if err != nil {
		return store.Community{}, err
	}
	return c, nil
}

// Backoff intervals for polling a lagging database.
const (
	initialPollInterval = 10 * time.Millisecond
	maxPollInterval     = 200 * time.Millisecond
)

var errBehind = errors.New("database has not caught up to the requested state")

// Access returns the access state of channel h, or of the global topic if h is empty. An invalid h
// is treated as a nonexistent channel. It fails with Overloaded if the database does not reach want
// in time.
func (d *Directory) Access(
	ctx context.Context, community tenant.ID, h string, keys []nostr.PubKey, want store.MinState,
	checks ...store.ChannelCheck,
) (store.Topic, error) {
	if !nostr.ValidChannelID(h) {
		h = "" // matches no channel
	}
	if h == "" {
		want.Channel = 0
	}
	var topic store.Topic
	err := d.await(ctx, func() (behind bool, err error) {
		topic, err = d.store.TopicAccess(ctx, community, h, keys, checks...)
		return err == nil && topic.Behind(want), err
	})
	if err != nil {
		return store.Topic{}, err
	}
	return topic, nil
}

// await calls poll until it fails or is no longer behind. It returns Overloaded after d.wait.
func (d *Directory) await(ctx context.Context, poll func() (behind bool, err error)) error {
	waitCtx, cancel := context.WithTimeoutCause(ctx, d.wait, errBehind)
	defer cancel()
	retry := backoff.ExponentialBackOff{InitialInterval: initialPollInterval, MaxInterval: maxPollInterval, Multiplier: 2}
	for {
		behind, err := poll()
		if err != nil || !behind {
			return err
		}
		if !lifecycle.Sleep(waitCtx, retry.NextBackOff()) {
			if cause := context.Cause(waitCtx); !errors.Is(cause, errBehind) {
				return cause
			}
			return fault.Wrap(fault.Overloaded, "", errBehind)
		}
	}
}
