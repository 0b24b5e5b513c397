package config

import "time"

// Shared holds the settings that must have the same value in every process of a cluster. Each
// process parses them once. A service embeds Shared in its Config with the tag group:"internal",
// and its descriptor copies the parsed values in.
type Shared struct {
	MaxContentSize int           `help:"Maximum size of an event's content. 0 disables the limit." default:"256KiB" type:"size" min:"0" advanced:""`
	MaxClockSkew   time.Duration `help:"Maximum difference between an event's created_at and the current time. Some kinds may be older. 0 disables the check." default:"15m" min:"0" advanced:""`
	MaxLimit       int           `help:"Maximum number of stored events returned per filter. A filter without a limit gets at most 500." default:"1000" max:"10000" advanced:""`
}

// DefaultLimit returns the number of stored events returned for a filter that has no limit.
func (s *Shared) DefaultLimit() int { return min(500, s.MaxLimit) }

// Validate reports values that are out of range.
func (s *Shared) Validate() error { return CheckRanges(s) }
