package audit

// Actions on one message of a channel's pins.
const (
	EventPinned   Action = "event.pinned"
	EventUnpinned Action = "event.unpinned"
)
