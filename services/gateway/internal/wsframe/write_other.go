//go:build !linux

package wsframe

// writeNow leaves everything to the write that may wait.
func writeNow(uintptr, [][]byte) int { return 0 }
