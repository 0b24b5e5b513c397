package kind

// Shape lists the structural requirements that a kind adds to NIP-01. The zero value has none.
type Shape struct {
	// D constrains the d tag.
	D DTagRule
	// OneP requires exactly one p tag, which must contain a public key.
	OneP bool
	// Encrypted requires content in the format of a NIP-44 version 2 payload.
	Encrypted bool
}

// DTagRule constrains an event's d tag.
type DTagRule uint8

// Every rule except AnyDTag requires exactly one d tag.
const (
	// AnyDTag allows any number of d tags. The first one is used.
	AnyDTag DTagRule = iota
	// NonEmptyDTag requires a non-empty value.
	NonEmptyDTag
	// SlugDTag requires a value that matches [a-z0-9][a-z0-9_-]{0,63}.
	SlugDTag
	// HashDTag requires 64 lowercase hex digits.
	HashDTag
)
