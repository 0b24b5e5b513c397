//go:build !race

package conn_test

const underRace = false
