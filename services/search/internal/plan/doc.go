// Package plan compiles a NIP-01 filter into a SQL statement that reads few rows beyond those it
// returns. All functions are safe for concurrent use.
//
// # Statements
//
// The set of statements is fixed, with one per Shape. A filter selects a shape, and its values
// become arguments. Client input therefore never appears in SQL text, statements can be prepared
// and reused, and tests can cover all of them.
//
// # Drivers
//
// A shape's Driver is the index scan that produces candidates, newest first. The remaining
// conditions and the access rules are applied before the limit. The first applicable row of this
// table selects the driver:
//
//	driver   filter has                            indexes
//	text     a NIP-50 query                        documents_time, documents_words (GIN)
//	ids      IDs                                   events_id
//	address  authors, and only replaceable or      addresses_pkey, events_id
//	         addressable kinds
//	action   one #p, and only needs-action kinds   event_tags_action, events_pkey
//	tag      a selective tag other than #h         event_tags_key, events_pkey
//	channel  #h, and kinds other than 9            channels_h_key, events_channel_kind
//	channel  #h                                    channels_h_key, events_channel
//	authors  authors                               events_author
//	tag      an unselective tag (#k, #l)           event_tags_key, events_pkey
//	kinds    kinds                                 events_kind
//	time     none of the above                     events_time
//
// The table cannot know whether a tag is rarer than a channel. If a filter offers several of the drivers
// tag, channel, authors and kinds, [Plan.Refine] counts their index entries and takes the cheapest.
//
// A resume always has the driver log, which scans a range of events_pkey in commit order.
//
// The indexes are ordered by ord (see package commitlog), so a scan stops at the limit even if many
// events share a second. It reads on only through events that also share the first 30 bits of their
// ID, each of which costs its author about a billion hashes.
//
// A driver with several values uses a LATERAL join to read up to limit candidates per value, and
// keeps the newest overall. If that could read many rows, the statement is stepped: it tries the
// last day, then the last 30 days, then the rest, and stops once it reaches the limit.
//
// # Planner control
//
// Each statement has only one good plan, and statistics describe neither a new table nor a single
// community. OFFSET 0 stops Postgres from flattening a subquery, which keeps it a
// per-candidate lookup. The pool disables the other join and scan methods. Package store enables
// bitmap scans only for full-text search, because GIN indexes require them.
//
// # Full-text search
//
// A search drops the matches in unreadable channels first, and ranks the rest in groups of RankWindow.
// The caller must first resolve the from:
// and in: operators into the filter's authors and channels. Indexing is asynchronous, but results
// are read from the events table, so deleted events never appear.
//
// # Semantics
//
// Without a search query, a plan selects the stored events that satisfy nostr.Filter.Match and the
// rules in package access. The exception is #h, which matches the event's channel, as in live
// delivery. Additional h tags and h tags on non-channel events are ignored. Other tags are
// compared by commitlog.IndexKey.
package plan
