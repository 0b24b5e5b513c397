// Package fault defines Apiary's error reasons and maps each to a NIP-01 prefix, a gRPC code and an
// HTTP status.
//
// An Error separates the public message from the cause. Clients see only the message, formatted by
// Frame or FrameText. The cause, which may contain addresses or SQL, is only logged. The server
// interceptors convert errors without a reason to internal errors.
//
// An Error means that an entire call failed. The verdict on an individual event is instead returned
// in the response, as a Reason and a message.
package fault
