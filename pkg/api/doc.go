// Package api declares each operation of the HTTP API once: its path, service, caller, token scopes,
// body limit and types. The gateway's routes, the services' routes, Go calls, the OpenAPI file and the
// web app's types all follow from these declarations. The package links no server code.
//
// Call an operation with any [Client], such as the SDK's:
//
//	list, err := api.ListGroups.Call(ctx, client, api.GroupQuery{})
//
// # Inputs
//
// An operation's input is a struct. A field with the tag path:"NAME" fills that wildcard, and one with
// query:"NAME" is an optional query parameter. Both also need json:"-". They are strings, Booleans,
// integers or text marshalers, or pointers to those. A query parameter can also be a []string. The
// remaining fields form the JSON body. If the input has a method Validate() error, the server calls it.
//
// # Errors
//
// A failed request gets an [Error], whose code is stable. See package errcode.
package api
