package lifecycle

// Condition says how well a replica can work. A lower value is better, and work goes to the replicas that
// have the best condition of their service (ADR 215). Replicas exchange these values, so do not renumber them.
type Condition int

const (
	// Healthy means that the replica can do all of its work.
	Healthy Condition = iota
	// Degraded means that a part of its work is late or fails, as in fanout without NATS.
	Degraded
	// Broken means that it has lost a dependency that it cannot work without.
	Broken
	// Unavailable means that it has never been able to work, or is draining. It gets no calls, even as the
	// last replica.
	Unavailable
)

// String returns the name of one of the constants, in lowercase.
func (c Condition) String() string {
	return [...]string{"healthy", "degraded", "broken", "unavailable"}[c]
}
