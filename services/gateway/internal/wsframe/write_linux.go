package wsframe

import "golang.org/x/sys/unix"

// writev writes to a non-blocking socket and returns the number of bytes written, or 0 on error.
func writev(fd uintptr, parts [][]byte) int {
	n, _ := unix.Writev(int(fd), parts)
	return max(n, 0)
}
