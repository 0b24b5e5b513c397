// Package querymux runs many queries on one long-lived gRPC stream between a gateway and a search
// replica. A stream per query would cost more than a small query does.
//
// Each query has its own flow control. The server sends at most 16 responses ahead of those that the
// caller has consumed, and the client always has room for that many. A slow caller therefore delays
// only its own query.
//
// A draining server rejects new queries with fault.Overloaded, so that they are retried on another
// replica. It closes the stream once the other queries have finished.
package querymux

const (
	// window is the number of responses of one query that may be unacknowledged.
	window = 16
	// ackSize is the number of responses that one acknowledgment covers.
	ackSize = window / 2
	// maxQueries limits the concurrent queries of a stream.
	maxQueries = 1024
)
