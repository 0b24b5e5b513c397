package api

import (
	"encoding/json"
	"errors"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
)

// Operations that erase a person. A person has a current key, and the keys and imported authors that the
// current key has replaced. Any of those keys selects all of them. A legal hold refuses an erasure.
var (
	// GetErasure counts what an erasure would delete or has yet to delete. It changes nothing.
	GetErasure = operate[PersonQuery, Erasure]("GET /operator/communities/erasure")
	// ErasePerson offboards a person and hides their events and files at once. The services then delete the
	// person's data in the background. Repeating the operation does no harm.
	ErasePerson = operate[PersonRef, Empty]("POST /operator/communities/erasure")
	// DeleteAccount is ErasePerson for the caller. It requires a signature, or a session from a sign-in in
	// the last ten minutes. It refuses an owner, and everyone if the setting forbid_vanishing is on.
	DeleteAccount = define[Empty, Empty](Route{
		Pattern: "DELETE /api/account", Service: Ingest, Caller: Member, RateLimit: SignInAttempts,
	})
)

// Operations that export a person's data. Each call is audited.
var (
	// ExportAccount returns a person's keys and account. Pass each key to ExportEvents and ExportFiles.
	ExportAccount = operate[PersonQuery, AccountExport]("GET /operator/communities/export/account")
	// ExportEvents returns a page of a key's events, oldest first, with the messages that the relay signed for
	// the key's assistants and API tokens. It omits reposts that contain the reposted event (NIP-18).
	ExportEvents = operate[EventExportQuery, EventExportPage]("GET /operator/communities/export/events")
	// ExportFiles returns up to 4 MiB of one of a key's uploads. The newest upload comes first.
	ExportFiles = define[FileExportQuery, FileExportChunk](Route{
		Pattern: "GET /operator/communities/export/files", Service: Media, Caller: Operator,
	})
)

var errNoPubKey = errors.New("pubkey is required, in hex")

// PersonQuery selects a person in the community at a hostname.
type PersonQuery struct {
	HostQuery
	PubKey nostr.PubKey `json:"-" query:"pubkey"`
}

// Validate checks that the query has a key.
func (q *PersonQuery) Validate() error { return requireKey(q.PubKey) }

// PersonRef selects a person in a community.
type PersonRef struct {
	CommunityRef
	PubKey nostr.PubKey `json:"pubkey"`
}

// Validate checks that the reference has a key.
func (r *PersonRef) Validate() error { return requireKey(r.PubKey) }

func requireKey(key nostr.PubKey) error {
	if key.IsZero() {
		return errNoPubKey
	}
	return nil
}

// MaxErasureCount is the number at which Erasure.Events stops counting. In an old community, each counted event
// is a read from disk, and the count must end before the request's deadline.
const MaxErasureCount = 10_000

// Erasure describes the stored data of a person.
type Erasure struct {
	// Keys starts with the person's current key.
	Keys []nostr.PubKey `json:"keys"`
	// Name is the name that the community shows for the person, if any.
	Name string `json:"name"`
	// Role is empty if the person is not a member.
	Role string `json:"role"`
	// Events counts the stored events that the keys have signed, up to 10,000.
	Events int64 `json:"events"`
	// Files counts the keys' uploads, including the files that stay because someone else has uploaded them too.
	Files     int64 `json:"files"`
	FileBytes int64 `json:"file_bytes"`
	// Pending names the services that have not finished an erasure of the person. It is empty if no erasure is
	// in progress.
	Pending []string `json:"pending"`
}

// AccountExport is the first part of a person's export.
type AccountExport struct {
	CommunityID string `json:"community_id"`
	// Keys starts with the person's current key.
	Keys []nostr.PubKey `json:"keys"`
	// Account has the membership, company account, channels, groups, credentials, agents and notification
	// settings. It has no secrets. It is meant for people to read, so its fields can change.
	Account json.RawMessage `json:"account"`
}

// EventExportQuery selects a page of the events of one key.
type EventExportQuery struct {
	PersonQuery
	// After is the previous page's Next.
	After int64 `json:"-" query:"after"`
}

// EventExportPage holds about 2 MiB of events at most. A page before the last can be empty.
type EventExportPage struct {
	Events []json.RawMessage `json:"events"`
	// Next is 0 after the last page.
	Next int64 `json:"next"`
}

// FileExportQuery selects a part of one of a key's uploads.
type FileExportQuery struct {
	// CommunityID comes from AccountExport.
	CommunityID string       `json:"-" query:"community_id"`
	PubKey      nostr.PubKey `json:"-" query:"pubkey"`
	// After is the hash of the previous file.
	After blossom.Hash `json:"-" query:"after"`
	// Offset is the number of bytes that the caller already has of the file.
	Offset int64 `json:"-" query:"offset"`
}

// Validate checks that the query has a key, and that the offset is not negative.
func (q *FileExportQuery) Validate() error {
	if q.Offset < 0 {
		return errors.New("offset must not be negative")
	}
	return requireKey(q.PubKey)
}

// FileExportChunk is a part of a file.
type FileExportChunk struct {
	// File is absent after the last file.
	File *ExportedFile `json:"file,omitempty"`
	// Data starts at the query's offset, and is in base64.
	Data []byte `json:"data,omitempty"`
}

// ExportedFile describes an upload.
type ExportedFile struct {
	SHA256 blossom.Hash `json:"sha256"`
	// Extension suits the file's type, and has no dot.
	Extension string `json:"extension"`
	// Size is in bytes, and UploadedAt in Unix seconds.
	Size       int64 `json:"size"`
	UploadedAt int64 `json:"uploaded_at"`
}
