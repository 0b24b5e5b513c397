//go:build !linux

package wsframe

// writev writes nothing on this platform, which leaves everything to the blocking write.
func writev(uintptr, [][]byte) int { return 0 }
