//go:build race

package gateway_test

// underRace scales down tests with many connections, which the race detector makes ten times
// slower.
const underRace = true
