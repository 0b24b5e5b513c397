// Package quota names the limits that an operator can set for each community.
//
// Overrides are stored in ingest.communities.quotas. A quota without one uses the default of the
// service that enforces it. A value of 0 is unlimited.
package quota

import (
	"fmt"
	"slices"
	"strings"
)

// Quota names.
const (
	// Connections limits open WebSocket connections that have access to the community.
	Connections = "connections"
	// EventRate limits submitted events per second.
	EventRate = "event-rate"
	// ReqRate limits REQ and COUNT messages, and members' other HTTP API requests, per second.
	ReqRate = "req-rate"
	// HTTPRate limits all HTTP requests except relay WebSocket upgrades, per second.
	HTTPRate = "http-rate"
	// EventSize limits the total size of stored events, in bytes.
	EventSize = "event-size"
	// MediaSize limits the total size of stored files, in bytes.
	MediaSize = "media-size"
)

// Default is the value that removes an override.
const Default = -1

// maxCount is the maximum of the quotas that are not sizes.
const maxCount = 100_000_000

// Names returns all quota names in display order.
func Names() []string {
	return []string{Connections, EventRate, ReqRate, HTTPRate, EventSize, MediaSize}
}

// IsSize reports whether the named quota is in bytes.
func IsSize(name string) bool { return name == EventSize || name == MediaSize }

// Check returns an error unless the named quota can be set to value.
func Check(name string, value int64) error {
	switch {
	case !slices.Contains(Names(), name):
		return fmt.Errorf("unknown quota %q; use one of %s", name, strings.Join(Names(), ", "))
	case value < Default:
		return fmt.Errorf("%s must not be negative", name)
	case !IsSize(name) && value > maxCount:
		return fmt.Errorf("%s must be at most %d", name, maxCount)
	}
	return nil
}
