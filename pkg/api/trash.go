package api

import (
	"errors"
	"strings"
	"time"
)

// The trash holds what people have deleted of other people's work, for TrashPeriod.
var (
	// ListTrash returns a page of what can be restored, with the latest deletion first.
	ListTrash = operate[TrashQuery, TrashPage]("GET /operator/communities/trash")
	// RestoreTrash brings one item back. The status is 404 if the item is not in the trash.
	RestoreTrash = operate[TrashRequest, Restored]("POST /operator/communities/trash/restore")
	// EraseTrash erases one item early. The status is 404 if the item is not in the trash, and 403 under a
	// legal hold. A file need not be in the trash, and its hash stays blocked.
	EraseTrash = operate[TrashRequest, TrashErased]("POST /operator/communities/trash/erase")
)

// TrashPeriod is the time after which the relay erases an item in the trash.
const TrashPeriod = 30 * 24 * time.Hour

// TrashType is the type of an item in the trash.
type TrashType string

// The types of items.
const (
	// TrashChannel has the ID that h tags use.
	TrashChannel TrashType = "channel"
	// TrashMessage is any event that a moderator has removed. It has the event's ID.
	TrashMessage TrashType = "message"
	// TrashFile has its SHA-256 as its ID.
	TrashFile TrashType = "file"
	// TrashRepository has its name as its ID.
	TrashRepository TrashType = "repository"
)

// TrashRef identifies an item within a community.
type TrashRef struct {
	Type TrashType `json:"type"`
	ID   string    `json:"id"`
}

// Validate refuses an ID that Postgres cannot compare.
func (r *TrashRef) Validate() error {
	if strings.ContainsRune(r.ID, 0) {
		return errors.New("id must not contain NUL; copy it from the list of the trash")
	}
	return nil
}

// TrashItem describes an item without its content.
type TrashItem struct {
	TrashRef
	// ChannelName is the name of the channel, or of the one that has the message or the repository.
	ChannelName string    `json:"channel_name,omitempty"`
	DeletedAt   time.Time `json:"deleted_at"`
	// DeletedBy is a public key in hex. It is absent if no key is known.
	DeletedBy string `json:"deleted_by,omitempty"`
}

// TrashQuery selects a page of a community's trash.
type TrashQuery struct {
	HostQuery
	// Cursor is the previous page's next.
	Cursor string `json:"-" query:"cursor"`
}

// TrashPage holds up to 1,000 items.
type TrashPage struct {
	Items []TrashItem `json:"items"`
	// Next continues the list. It is absent on the last page.
	Next string `json:"next,omitempty"`
}

// TrashRequest selects an item in a community's trash.
type TrashRequest struct {
	CommunityRef
	TrashRef
}

// Restored is the result of a restore.
type Restored struct {
	// Warning says what did not come back with the item, if anything.
	Warning string `json:"warning,omitempty"`
}

// TrashErased is the result of erasing an item.
type TrashErased struct {
	// Warning is set if a hash was blocked, but no file had it.
	Warning string `json:"warning,omitempty"`
}
