// Package peers contains minimal relays for comparison in the fan-out benchmark. They have no
// storage, access policy or per-event logging. The Makefile installs Centrifugo separately.
//
// The module is outside the workspace to keep its dependencies out of Apiary.
package peers
