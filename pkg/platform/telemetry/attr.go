package telemetry

import "github.com/apiary-relay/apiary/pkg/model/tenant"

// Attribute keys shared by all services for logs and spans.
const (
	KeyService   = "service"
	KeyVersion   = "version"
	KeyTraceID   = "trace_id"
	KeySpanID    = "span_id"
	KeyCommunity = tenant.LogKey
	KeyError     = "error"
	KeyReason    = "reason"
	KeyPeer      = "peer"
	KeyKind      = "kind"
	KeyEventID   = "event_id"
	KeyConn      = "conn"
)

// ServiceBuckets are the histogram boundaries, in seconds, for calls between services.
var ServiceBuckets = []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
