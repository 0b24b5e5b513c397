// Package scenario parses load test descriptions and derives their identities, hosts and channel
// memberships. Every process that reads the same scenario derives the same values.
package scenario

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"
)

// Scenario describes a data set and the clients that use it. The settings are documented in
// services/docs/how-to/load-test.md.
//
// Numbers must be between 0 and one billion, unless a min or max tag narrows the range.
type Scenario struct {
	// Defaults names the set that has filled in the omitted keys.
	Defaults Defaults `toml:"-"`

	RunID       string      `toml:"run_id"`
	Target      Target      `toml:"target" json:"-"`
	Shape       Shape       `toml:"shape"`
	Population  Population  `toml:"population"`
	Human       HumanRates  `toml:"human"`
	Agent       AgentRates  `toml:"agent"`
	Desktop     Desktop     `toml:"desktop"`
	Web         Web         `toml:"web"`
	HotThread   HotThread   `toml:"hot_thread"`
	Corpus      Corpus      `toml:"corpus"`
	Search      Search      `toml:"search"`
	NoisyTenant NoisyTenant `toml:"noisy_tenant"`
	Ramp        []Step      `toml:"ramp"`
	Abort       Abort       `toml:"abort"`
}

// Seconds is a duration in seconds.
type Seconds float64

// Duration converts s to a time.Duration.
func (s Seconds) Duration() time.Duration { return time.Duration(float64(s) * float64(time.Second)) }

// PerHour returns the rate of something that happens every s seconds, or 0 if s is 0.
func (s Seconds) PerHour() float64 {
	if s == 0 {
		return 0
	}
	return 3600 / float64(s)
}

// Shape describes the seeded data.
type Shape struct {
	Communities       int     `toml:"communities" min:"1"`
	Channels          int     `toml:"channels_per_community" min:"1"`
	ClientsPerChannel int     `toml:"clients_per_channel"`
	WideChannels      int     `toml:"wide_channels"`
	PrivateChannels   bool    `toml:"private_channels"`
	PrivateFraction   float64 `toml:"private_fraction" max:"1"`
	MonthMessages     int     `toml:"month_messages_per_human"`
	History           int     `toml:"history_messages_per_channel"`
	MessagesPerThread int     `toml:"history_messages_per_thread"`
	ThreadRoots       int     `toml:"thread_roots_per_channel"`
	ThreadDepth       int     `toml:"thread_depth" max:"100"`
	MessageBytes      int     `toml:"message_bytes" max:"65536"`
	SeedConcurrency   int     `toml:"seed_concurrency" min:"1"`
}

// Population describes the clients of all communities and shards, at a multiplier of 1.
type Population struct {
	Humans       int      `toml:"humans"`
	Agents       int      `toml:"agents"`
	Members      int      `toml:"members" json:",omitempty"`
	Channels     int      `toml:"channels_per_member" min:"1"`
	ConnectRate  float64  `toml:"connect_rate_per_sec" min:"0.01"`
	RatePerShard bool     `toml:"connect_rate_per_shard"`
	Preloaded    bool     `toml:"preloaded"`
	Timed        float64  `toml:"timed_fraction" max:"1"`
	WideFraction float64  `toml:"wide_member_fraction" max:"1"`
	WideShare    *float64 `toml:"wide_activity_share" max:"1"`
	Tiers        []Tier   `toml:"tiers"`
}

// Tier overrides the number of channels for a fraction of the humans.
type Tier struct {
	Fraction float64 `toml:"fraction" max:"1"`
	Channels int     `toml:"channels" min:"1"`
}

// HumanRates describes the activity of one human.
type HumanRates struct {
	Messages        float64 `toml:"messages_per_hour" max:"3600000"`
	Typing          float64 `toml:"typing_per_hour" max:"3600000"`
	Reactions       float64 `toml:"reactions_per_hour" max:"3600000"`
	Edits           float64 `toml:"edits_per_hour" max:"3600000"`
	Deletes         float64 `toml:"deletes_per_hour" max:"3600000"`
	Opens           float64 `toml:"opens_per_hour" max:"3600000"`
	Scrolls         float64 `toml:"scrolls_per_hour" max:"3600000"`
	Conversations   float64 `toml:"conversations_per_hour" max:"3600000"`
	Searches        float64 `toml:"searches_per_hour" max:"3600000"`
	ReplyFraction   float64 `toml:"thread_reply_fraction" max:"1"`
	DirectFraction  float64 `toml:"direct_fraction" max:"1"`
	MentionFraction float64 `toml:"mention_fraction" max:"1"`
	Presence        Seconds `toml:"presence_interval_secs" min:"1"`
	MeanSession     Seconds `toml:"mean_session_secs"`
	HistoryLimit    int     `toml:"history_limit"`
}

// AgentRates describes the activity of one agent. An interval of 0 disables its activity.
type AgentRates struct {
	Poll          Seconds `toml:"query_interval_secs"`
	Messages      float64 `toml:"events_per_hour" max:"3600000"`
	Edits         float64 `toml:"edits_per_hour" max:"3600000"`
	Deletes       float64 `toml:"deletes_per_hour" max:"3600000"`
	Frames        float64 `toml:"observer_frames_per_hour" max:"3600000"`
	Presence      Seconds `toml:"presence_interval_secs"`
	Subscriptions bool    `toml:"channel_subscriptions"`
	SharedOwners  bool    `toml:"shared_owners"`
	Turn          Turn    `toml:"turn"`
}

// Turn describes how an agent works on a prompt. An agent runs one turn at a time.
type Turn struct {
	Rate       float64 `toml:"per_hour" max:"3600000"`
	Mean       Seconds `toml:"mean_secs"`
	Frame      Seconds `toml:"frame_secs"`
	FrameBytes int     `toml:"frame_bytes" min:"32" max:"60000"`
	Typing     Seconds `toml:"typing_secs"`
	Reads      int     `toml:"reads" max:"1000"`
}

// Values of Desktop.Mode.
const (
	ModeCurrent = "current"
	ModeLegacy  = "legacy"
	// ModeRecorded replays the requests of the real app, as of Buzz's commit 040b203.
	ModeRecorded = "recorded"
)

// Desktop describes the humans that behave like the Buzz desktop app.
type Desktop struct {
	Fraction      float64 `toml:"fraction" max:"1"`
	Mode          string  `toml:"mode"`
	Windows       int     `toml:"windows"`
	Threads       int     `toml:"threads"`
	Tick          Seconds `toml:"tick_secs" min:"1"`
	Backstop      Seconds `toml:"backstop_secs"`
	Renewal       Seconds `toml:"renewal_secs"`
	PresencePolls bool    `toml:"presence_polls"`
}

// Web describes the humans that behave like Apiary's web app.
type Web struct {
	Fraction float64 `toml:"fraction" max:"1"`
	// Known is the share of their colleagues that a preloaded tab has already looked up.
	Known float64 `toml:"known_fraction" max:"1"`
}

// HotThread describes one growing thread in channel 0 of community 0.
type HotThread struct {
	SeedReplies int     `toml:"seed_replies"`
	Authors     int     `toml:"authors"`
	Replies     float64 `toml:"replies_per_hour" max:"3600000"`
	Fetches     float64 `toml:"fetches_per_hour" max:"3600000"`
}

// Enabled reports whether the scenario has a hot thread.
func (h HotThread) Enabled() bool { return h.SeedReplies > 0 || h.Authors > 0 }

// NoisyTenant multiplies the rates of the clients in community 0.
type NoisyTenant struct {
	Multiplier float64 `toml:"multiplier" min:"1" max:"10000"`
}

// Step adds clients until the population is multiplied by Users, and then holds the load.
type Step struct {
	Users          float64 `toml:"users"`
	Hold           Seconds `toml:"hold_secs" min:"1"`
	MaxDeliveryP99 float64 `toml:"max_delivery_p99_ms"`
	ReconnectAll   bool    `toml:"reconnect_all"`
	Burst          string  `toml:"burst"`
}

// Values of Step.Burst.
const (
	// Announcement has most humans open one @channel message, and some react to it.
	Announcement = "announcement"
	// Morning starts the apps that the step adds within seconds, in place of a ramp.
	Morning = "morning"
)

// Abort holds the limits that fail a run.
type Abort struct {
	MaxP99           float64 `toml:"max_p99_ms" min:"1"`
	MaxP95           float64 `toml:"max_p95_ms"`
	MaxVisibilityP95 float64 `toml:"max_visibility_p95_ms" min:"1"`
	MaxLag           float64 `toml:"max_generator_lag_ms" min:"1"`
	MaxErrorRate     float64 `toml:"max_error_rate" max:"1"`
	DeliveryTimeout  Seconds `toml:"delivery_timeout_secs" min:"1"`
	TolerateOverload bool    `toml:"tolerate_overload"`
	// FindCapacity makes overload stop the ramp instead of failing the run. Only the steps with a
	// MaxDeliveryP99 are measured, so that the other steps can connect the clients.
	FindCapacity bool `toml:"find_capacity"`
}

// Workload returns a digest of all settings except the run ID and the target.
func (s *Scenario) Workload() string {
	settings := *s
	settings.RunID = ""
	return digest(settings)
}

// DataSet returns a digest of the settings that determine the seeded data.
func (s *Scenario) DataSet() string {
	people := s.Population
	people.Humans = len(s.Humans())
	people.Members = 0
	people.ConnectRate = 0
	people.RatePerShard = false
	people.Timed = 0
	return digest([]any{
		s.RunID, s.Host(0), s.Shape, people, s.mostClients(), s.Human, s.HotThread, s.Desktop.Fraction, s.Web.Fraction,
		s.Corpus,
	})
}

func digest(settings any) string {
	encoded, _ := json.Marshal(settings) // validated numbers are finite
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:8])
}
