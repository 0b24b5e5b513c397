//go:build race

package conn_test

// underRace scales down tests with many connections, which the race detector makes ten times
// slower.
const underRace = true
