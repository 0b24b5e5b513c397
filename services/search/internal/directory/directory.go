// Package directory resolves hosts to communities and reads the access state of topics. If the database is behind the version that the caller requires, it waits for it to catch up.
//
// Nothing is cached here. Gateways and fan-out nodes cache the results because they receive the change notifications.
package directory

import (
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/search/internal/access"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// Store reads from the database.
type Store interface {
	// CommunityByHost returns the community for the first registered host in hosts.
	CommunityByHost(ctx context.Context, hosts []string) (store.Community, bool, error)
	// TopicAccess returns a topic's access state for the given keys.
	TopicAccess(ctx context.Context, community tenant.ID, h string, keys []nostr.PubKey) (access.Topic, error)
}

// Directory performs lookups on a Store. It is safe for concurrent use.
type Directory struct {
	store Store
	wait  time.Duration
}

// New returns a directory that waits up to wait for a replica to catch up.
func New(s Store, wait time.Duration) *Directory { return &Directory{store: s, wait: wait} }

// errUnknown is returned for both unregistered and malformed hosts.
var errUnknown = fault.New(fault.NotFound, "no such community")

// Least is the oldest acceptable state of one community. The zero value accepts any state.
type Least struct {
	// Community is the community that the requirement applies to.
	Community tenant.ID
	// Version is the minimum ACL version.
	Version uint64
}

// behind reports whether c is an outdated result from a standby. A result for another community is acceptable because it cannot grant access to this one.
func (l Least) behind(c *store.Community) bool {
	return c.Standby && c.ID == l.Community && c.Version < l.Version
}

// Resolve returns the community for host, trying it with its port first and then without. It fails with NotFound if the host is unknown or malformed or the community is archived. It fails with Overloaded if a standby does not reach want in time.
func (d *Directory) Resolve(ctx context.Context, host string, least Least) (store.Community, error) {
	c, err := d.find(ctx, host, least)
	if err == nil && c.Archived {
		return store.Community{}, errUnknown
	}
	return c, err
}

// Find is like Resolve but includes archived communities and never waits. It is for operators.
func (d *Directory) Find(ctx context.Context, host string) (store.Community, error) {
	return d.find(ctx, host, Least{})
}

func (d *Directory) find(ctx context.Context, host string, least Least) (c store.Community, err error) {
	host, err = tenant.NormalizeHost(host)
	if err != nil {
		return store.Community{}, errUnknown
	}
	err = d.await(ctx, func() (bool, error) {
		var ok bool
		c, ok, err = d.store.CommunityByHost(ctx, tenant.Candidates(host))
		if err == nil && !ok {
			err = errUnknown
		}
		return err == nil && least.behind(&c), err
	})
	if err != nil {
		return store.Community{}, err
	}
	return c, nil
}

// Backoff intervals for polling a lagging database.
const (
	firstLook = 10 * time.Millisecond
	lastLook  = 200 * time.Millisecond
)

var errBehind = errors.New("database has not caught up to the requested state")

// Access returns the access state of channel h, or of the global topic if h is empty. An invalid h is treated as a nonexistent channel. It fails with Overloaded if the database does not reach want in time.
func (d *Directory) Access(
	ctx context.Context, community tenant.ID, h string, keys []nostr.PubKey, least access.Least,
) (access.Topic, error) {
	if !access.IsChannel(h) {
		h = "" // matches no channel
	}
	if h == "" {
		least.Channel = 0
	}
	var topic access.Topic
	err := d.await(ctx, func() (behind bool, err error) {
		topic, err = d.store.TopicAccess(ctx, community, h, keys)
		return err == nil && topic.Behind(least), err
	})
	if err != nil {
		return access.Topic{}, err
	}
	return topic, nil
}

// await calls poll until it fails or is no longer behind. It returns Overloaded after d.wait.
func (d *Directory) await(ctx context.Context, look func() (behind bool, err error)) error {
	waiting, cancel := context.WithTimeoutCause(ctx, d.wait, errBehind)
	defer cancel()
	retry := backoff.ExponentialBackOff{InitialInterval: firstLook, MaxInterval: lastLook, Multiplier: 2}
	for {
		behind, err := look()
		if err != nil || !behind {
			return err
		}
		if !lifecycle.Sleep(waiting, retry.NextBackOff()) {
			if cause := context.Cause(waiting); !errors.Is(cause, errBehind) {
				return cause
			}
			return fault.Wrap(fault.Overloaded, "", errBehind)
		}
	}
}
