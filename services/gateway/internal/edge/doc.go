// Package edge is the gateway's HTTP front end. Router resolves each request's community from its
// host and dispatches it. Relay serves WebSocket upgrades and relay information (NIP-11).
//
// Unknown hosts and unknown paths get an identical 404. The exception is NIP-11, which is served
// for every host so that its status code does not reveal which hosts have a community.
package edge
