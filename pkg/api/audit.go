package api

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on the audit log. On the operator hosts, they read the relay-wide log.
var (
	// ListAuditEntries lists a page of entries.
	ListAuditEntries = readAudit[AuditQuery, AuditPage]("GET /audit/entries", Moderator)
	// GetAuditCheckpoint returns the latest signed checkpoint.
	GetAuditCheckpoint = readAudit[Empty, AuditCheckpoint]("GET /audit/checkpoint", Member)
	// GetAuditProof proves that an entry is in the log, or that the log has only grown (RFC 6962).
	GetAuditProof = readAudit[ProofQuery, AuditProof]("GET /audit/proof", Member)
)

func readAudit[In, Out any](pattern string, caller Caller) Operation[In, Out] {
	return define[In, Out](Route{
		Pattern: pattern, Service: Audit, Caller: caller, Scopes: []string{ScopeAuditRead}, AlsoOperator: true,
	})
}

// MaxAuditPage is the maximum of AuditQuery.Limit.
const MaxAuditPage = 5000

// AuditQuery selects entries. See audit.md.
type AuditQuery struct {
	// From is the first sequence number.
	From int64 `json:"-" query:"from"`
	// To is the sequence number after the last. The default is the log's size.
	To *int64 `json:"-" query:"to"`
	// Cursor is the previous page's Next.
	Cursor *int64 `json:"-" query:"cursor"`
	// Limit is 1 to 5,000. The default is 100.
	Limit *int64 `json:"-" query:"limit"`
	// Order is asc, which is the default, or desc.
	Order  string `json:"-" query:"order"`
	Action string `json:"-" query:"action"`
	// Exclude lists up to 16 actions, separated by commas.
	Exclude string `json:"-" query:"exclude"`
	// Actor is a public key, in hex or npub form.
	Actor   string    `json:"-" query:"actor"`
	Object  string    `json:"-" query:"object"`
	Channel string    `json:"-" query:"channel"`
	Since   time.Time `json:"-" query:"since"`
	Until   time.Time `json:"-" query:"until"`
}

// AuditPage is a page of entries.
type AuditPage struct {
	// Entries holds the exact line of each entry.
	Entries []AuditLine `json:"entries"`
	// Next is null on the last page. A filtered page can be empty without being the last.
	Next *int64 `json:"next"`
}

// AuditLine is an entry in the exact form that its hash covers.
type AuditLine = Verbatim[AuditEntry]

// AuditEntry documents the form of an entry. See audit.md.
type AuditEntry struct {
	Log string `json:"log"`
	// Seq is the zero-based position in the log.
	Seq int64 `json:"seq"`
	// Prev is the previous entry's Hash.
	Prev       []byte            `json:"prev"`
	Time       time.Time         `json:"time"`
	Action     string            `json:"action"`
	Actor      *nostr.PubKey     `json:"actor,omitempty"`
	ObjectType string            `json:"object_type,omitempty"`
	ObjectID   string            `json:"object_id,omitempty"`
	Channel    string            `json:"channel,omitempty"`
	EventID    *nostr.ID         `json:"event_id,omitempty"`
	Details    map[string]string `json:"details,omitempty"`
	Nonce      string            `json:"nonce"`
	Hash       []byte            `json:"hash"`
}

// AuditCheckpoint is the signed state of a log.
type AuditCheckpoint struct {
	// Note is a signed note in the C2SP checkpoint format.
	Note string `json:"checkpoint"`
	// Key is the Ed25519 verifier key of the note.
	Key string `json:"key"`
	// First is the sequence number of the oldest entry that has not been pruned.
	First int64 `json:"first"`
}

// ProofQuery selects a proof. It needs Size and exactly one of the others.
type ProofQuery struct {
	// Size is the size of the tree.
	Size *int64 `json:"-" query:"size"`
	// Seq selects the inclusion proof of an entry.
	Seq *int64 `json:"-" query:"seq"`
	// OldSize selects the consistency proof from an earlier tree.
	OldSize *int64 `json:"-" query:"old_size"`
}

// AuditProof is an inclusion or consistency proof.
type AuditProof struct {
	// Hashes are 32 bytes long each.
	Hashes [][]byte `json:"hashes"`
}
