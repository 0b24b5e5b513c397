package membership

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

// JoinPolicy holds the terms that a user must accept before claiming an invite. It is immutable.
type JoinPolicy struct {
	// Terms and Privacy are the terms of use and the privacy policy in Markdown. Either may be empty.
	Terms, Privacy string
	// Age requires users to confirm that they meet the minimum age.
	Age bool

	version string
	key     []byte
}

// MaxJoinText is the maximum size of the terms and of the privacy policy, in bytes.
const MaxJoinText = 256 << 10

// NewJoinPolicy returns a policy whose receipts are authenticated with secret. All replicas must
// use the same secret.
func NewJoinPolicy(terms, privacy string, age bool, secret []byte) *JoinPolicy {
	// JSON keeps the field boundaries unambiguous.
	encoded, _ := json.Marshal([]any{terms, privacy, age})
	version := sha256.Sum256(encoded)
	derive := hmac.New(sha256.New, secret)
	derive.Write([]byte("apiary join policy"))
	return &JoinPolicy{
		Terms: terms, Privacy: privacy, Age: age, version: hex.EncodeToString(version[:16]), key: derive.Sum(nil),
	}
}

// Version returns a hex-encoded hash of the policy's contents.
func (p *JoinPolicy) Version() string { return p.version }

// Problems reported by Accept. Clients match these strings.
const (
	VersionMismatch = "policy_version"
	AgeUnconfirmed  = "age"
)

// Accept returns a receipt for claiming code in community. If the acceptance is invalid, it instead
// returns VersionMismatch or AgeUnconfirmed as the problem.
func (p *JoinPolicy) Accept(community tenant.ID, code, version string, ageConfirmed bool) (receipt, problem string) {
	switch {
	case version != p.version:
		return "", VersionMismatch
	case p.Age && !ageConfirmed:
		return "", AgeUnconfirmed
	}
	return p.receipt(community, code), ""
}

// Verify reports whether receipt was issued under this policy for the given community and code.
func (p *JoinPolicy) Verify(community tenant.ID, code, receipt string) bool {
	return hmac.Equal([]byte(p.receipt(community, code)), []byte(receipt))
}

// receipt computes the MAC. Only the last input varies in length, so no separators are needed.
func (p *JoinPolicy) receipt(community tenant.ID, code string) string {
	mac := hmac.New(sha256.New, p.key)
	mac.Write(binary.BigEndian.AppendUint64(nil, uint64(community)))
	mac.Write([]byte(p.version))
	mac.Write([]byte(code))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}
