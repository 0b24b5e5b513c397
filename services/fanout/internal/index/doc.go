// Package index implements an inverted index over one topic's subscription filters. The cost of
// matching an event depends mainly on the number of matches, not on the number of subscriptions.
//
// Each filter is indexed by its most selective condition. In order of preference, these are IDs,
// #p, another tag, authors and kinds. A filter with none of them goes under a catch-all key. Tag
// and author keys include the kind when that yields few enough keys.
//
// Matching looks up the event's values and tests each candidate's remaining conditions. The result
// is the same as calling nostr.Filter.Match on every filter. The caller checks access afterward.
package index
