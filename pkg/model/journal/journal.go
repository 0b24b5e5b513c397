// Package journal defines the record of erasures and revocations that outlasts the database.
//
// The table commitlog.journal has the latest act on each subject, such as one key's ban. A row is written in the
// transaction of its act, and is archived with its community. The media service copies each version of a row to
// the object store. The objects that are newer than a database's rows are therefore the acts that the database has
// lost, whatever the clocks say. The operator decides whether ingest repeats them.
//
// The journal never grants anything. A reversal, such as lifting a ban, only marks its act, and what the act has
// destroyed stays destroyed. For example, repeating a lifted ban revokes the person's tokens, and bans nobody.
package journal

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
)

// ByOperator is the scope of an offboarding that only the operator can reverse.
const ByOperator = "operator"

// Act is an erasure or a revocation. It holds only keys, IDs, roles, times, networks, settings and branch rules.
type Act struct {
	Kind   Kind   `json:"kind"`
	Target string `json:"target,omitempty"`
	Scope  string `json:"scope,omitempty"`
	Value  string `json:"value,omitempty"`
	// At is the time in Unix microseconds. The database assigns it, and it rises with each act on a subject.
	At int64 `json:"at,omitempty"`
	// Reversed is set if the act has been undone. Recording such an act marks the subject's latest act, if any.
	Reversed bool `json:"reversed,omitempty"`
}

// Subject identifies the acts that supersede each other.
func (a Act) Subject() string {
	sum := sha256.Sum256([]byte(string(a.Kind) + "\x00" + a.Target + "\x00" + a.Scope))
	return hex.EncodeToString(sum[:16])
}

// Supersedes reports whether a is a later version than b, which has the same subject.
func (a Act) Supersedes(b Act) bool { return a.At > b.At || a.At == b.At && a.Reversed }

// Time returns the value of a Vanish, a Suspend or a TimeOut, in Unix seconds. It is 0 for other acts.
func (a Act) Time() int64 {
	if a.Kind != Vanish && a.Kind != Suspend && a.Kind != TimeOut {
		return 0
	}
	seconds, _ := strconv.ParseInt(a.Value, 10, 64)
	return seconds
}
