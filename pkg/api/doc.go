// Package api defines the types of the HTTP API. It links no server code.
package api
