package auth

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// AttestationTag is the name of the tag in which an owner attests to an agent's key (NIP-OA).
const AttestationTag = "auth"

// maxConditions is the maximum length of the conditions string, in bytes. NIP-OA sets no limit.
const maxConditions = 1024

// Attestation errors. ErrNoAttestation covers both a missing tag and multiple tags.
var (
	ErrNoAttestation = errors.New("there must be exactly one auth tag")
	ErrAttestation   = errors.New(`the auth tag must be ["auth", <owner pubkey>, <conditions>, <signature>]`)
	ErrConditions    = errors.New("malformed auth tag conditions")
	ErrSelfAttested  = errors.New("owner and agent must be different keys")
	ErrOwner         = errors.New("auth tag signature does not match the owner, agent and conditions")
)

// Attestation is an owner's signed statement that a key belongs to one of its agents (NIP-OA). It
// does not change the authorship of events, and grants only the access that relay policy allows.
type Attestation struct {
	// Owner signed the attestation for Agent. The two keys always differ.
	Owner, Agent nostr.PubKey
	// Provisional is set if the agent did not sign the tag, so anyone could have attached it to the
	// agent's request. It can admit the agent, but must give the owner no power over it.
	Provisional bool
	// after and before are the bounds of created_at, both exclusive.
	after, before int64
}

// AttestationOf verifies ev's auth tag for ev's author. The caller must verify the event itself. It
// returns ErrNoAttestation or an error from ParseAttestation.
func AttestationOf(ev *nostr.Event) (Attestation, error) {
	if ev.Tags.Count(AttestationTag) != 1 {
		return Attestation{}, ErrNoAttestation
	}
	for t := range ev.Tags.All(AttestationTag) {
		return ParseAttestation(t, ev.PubKey)
	}
	return Attestation{}, ErrNoAttestation
}

// DecodeAttestation is like ParseAttestation but takes the tag as a JSON array, as sent in the
// X-Auth-Tag HTTP header.
func DecodeAttestation(text string, agent nostr.PubKey) (Attestation, error) {
	var tag nostr.Tag
	if len(text) > maxHTTPHeader || json.Unmarshal([]byte(text), &tag) != nil {
		return Attestation{}, ErrAttestation
	}
	return ParseAttestation(tag, agent)
}

// ParseAttestation parses an auth tag presented by agent and verifies the owner's signature. It
// returns ErrAttestation, ErrSelfAttested, ErrConditions or ErrOwner if the tag is invalid.
func ParseAttestation(tag nostr.Tag, agent nostr.PubKey) (Attestation, error) {
	if len(tag) != 4 || tag[0] != AttestationTag {
		return Attestation{}, ErrAttestation
	}
	owner, err := nostr.ParsePubKey(tag[1])
	if err != nil {
		return Attestation{}, ErrAttestation
	}
	sig, err := nostr.ParseSig(tag[3])
	if err != nil {
		return Attestation{}, ErrAttestation
	}
	if owner == agent {
		return Attestation{}, ErrSelfAttested
	}
	a := Attestation{Owner: owner, Agent: agent, after: math.MinInt64, before: math.MaxInt64}
	if _, ok := a.parseConditions(tag[2]); !ok {
		return Attestation{}, ErrConditions
	}
	digest := attestationDigest(agent, tag[2])
	if !nostr.VerifySignature(&owner, &digest, &sig) {
		return Attestation{}, ErrOwner
	}
	return a, nil
}

// Attest returns an auth tag in which owner attests to agent. It returns ErrSelfAttested if the
// keys are equal, or an error wrapping ErrConditions if conditions is malformed.
func Attest(owner *nostr.SecretKey, agent nostr.PubKey, conditions string) (nostr.Tag, error) {
	if owner.PubKey() == agent {
		return nil, ErrSelfAttested
	}
	if len(conditions) > maxConditions {
		return nil, fmt.Errorf("%w: longer than %d bytes", ErrConditions, maxConditions)
	}
	if bad, ok := new(Attestation).parseConditions(conditions); !ok {
		return nil, fmt.Errorf("%w: %q must be kind=NUMBER, created_at<UNIXTIME or created_at>UNIXTIME",
			ErrConditions, bad)
	}
	digest := attestationDigest(agent, conditions)
	sig, err := owner.SignDigest(&digest)
	if err != nil {
		return nil, err
	}
	return nostr.Tag{AttestationTag, owner.PubKey().String(), conditions, sig.String()}, nil
}

// attestationDigest returns the digest that the owner signs. conditions is not normalized.
func attestationDigest(agent nostr.PubKey, conditions string) [32]byte {
	return sha256.Sum256([]byte("nostr:agent-auth:" + agent.String() + ":" + conditions))
}

// parseConditions parses clauses joined by "&" and narrows a's time bounds to satisfy all of them.
// On failure it returns the first malformed clause.
//
// kind= clauses are validated but not enforced, because the authentication event that carries the
// tag has a different kind from the events that the agent will publish.
func (a *Attestation) parseConditions(text string) (bad string, ok bool) {
	if len(text) > maxConditions {
		return text, false
	}
	if text == "" {
		return "", true
	}
	for clause := range strings.SplitSeq(text, "&") {
		op := strings.IndexAny(clause, "=<>")
		if op < 0 {
			return clause, false
		}
		value := clause[op+1:]
		switch clause[:op+1] {
		case "kind=":
			if _, ok := parseDecimal(value, math.MaxUint16); !ok {
				return clause, false
			}
		case "created_at<":
			n, ok := parseDecimal(value, math.MaxUint32)
			if !ok {
				return clause, false
			}
			a.before = min(a.before, n)
		case "created_at>":
			n, ok := parseDecimal(value, math.MaxUint32)
			if !ok {
				return clause, false
			}
			a.after = max(a.after, n)
		default:
			return clause, false
		}
	}
	return "", true
}

// parseDecimal parses a decimal integer in [0, limit] without leading zeros.
func parseDecimal(s string, limit uint64) (int64, bool) {
	n, err := strconv.ParseUint(s, 10, 32)
	if err != nil || n > limit || strconv.FormatUint(n, 10) != s {
		return 0, false
	}
	return int64(n), true
}

// Covers reports whether the attestation is valid at createdAt, in Unix seconds. The caller must
// rule out backdated events, as CheckAuthEvent and CheckHTTPAuth do.
func (a Attestation) Covers(createdAt int64) bool { return a.after < createdAt && createdAt < a.before }

// Until returns the time at which the attestation expires, or the zero Time if it never does.
func (a Attestation) Until() time.Time {
	if a.before == math.MaxInt64 {
		return time.Time{}
	}
	return time.Unix(a.before, 0)
}
