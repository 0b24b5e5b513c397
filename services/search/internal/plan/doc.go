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
//	text     a NIP-50 query                        documents_time, documents_segments (GIN)
//	ids      IDs                                   events_id
//	address  authors, and only replaceable or      addresses_pkey, events_id
//	         addressable kinds
//	tag      a selective tag other than #h         event_tags_key or event_tags_kind, events_pkey
//	channel  #h and a few authors                  channels_h_key, events_channel_author
//	channel  #h                                    channels_h_key, events_channel or events_channel_kind
//	authors  authors                               events_author or events_author_kind
//	tag      an unselective tag (#k, #l)           event_tags_key or event_tags_kind, events_pkey
//	kinds    kinds                                 events_kind
//	time     none of the above                     events_time
//
// An index whose name ends in _kind serves a filter whose kinds do not include chat messages.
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
// # Budgets
//
// A scan that reads many entries without filling its page overruns. [Plan.Walk] then tries the reader's
// channels, and longer and longer ranges of time, until the page is full or the budget is used up (ADR 192).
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
// [Hits] finds the next matches, newest first, in one segment of time after another (ADR 191). The caller ranks
// them, and must first resolve the from: and in: operators into the filter's authors and channels. Indexing is
// asynchronous, but each match is looked up in the events table, so deleted events never appear.
//
// # Semantics
//
// Without a search query, a plan selects the stored events that satisfy nostr.Filter.Match and the
// rules in package access. The exception is #h, which matches the event's channel, as in live
// delivery. Additional h tags and h tags on non-channel events are ignored. Other tags are
// compared by commitlog.IndexKey. A filter gets only what access.ReachOf gives it of system channels.
package plan
