// Package httpapi serves the operations that package api declares. It is the only code that turns an
// HTTP request into a typed call, and a result or an error into a response.
//
// A service creates a [Mux] and registers a function for each of its operations with [Handle]. The
// gateway authenticates each request with an [Authenticator], and forwards it with [NewProxy] to the
// service's internal port. The request's [Caller] travels in a header, which the service can trust
// because package rpc accepts HTTP requests only from the gateway and the operator. A [Client] calls an
// operation on an internal port directly.
package httpapi
