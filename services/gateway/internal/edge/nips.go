package edge

import "github.com/apiary-relay/apiary/pkg/nostr/wire"

// supportedNIPs lists the relay-side NIPs that Apiary fully implements, in ascending order. A test
// keeps it in sync with services/docs/reference/nips.md.
var supportedNIPs = []int{1, 9, 11, 13, 29, 40, 42, 43, 45, 50, 56, 59, 62, 67, 70, 77, 86, 98}

// supportedExtensions lists implemented drafts that have no number: reminders (NIP-ER), channel labels and
// system channels (NIP-CL), the filter fields search_sort and search_from, and read marks on the WebSocket.
var supportedExtensions = []string{"nip-er", "nip-cl", "buzz-search-sort", "buzz-search-from", wire.ReadExtension}
