// Package store executes the search service's SQL. Event queries come from package plan and include
// their own access checks. The only data it writes is the full-text index.
//
// Results are buffered, so a slow client never holds a database connection. Canceling a request
// does not cancel its running statement, because that would close the connection. The caller's
// deadline and the statement timeout still apply.
package store
