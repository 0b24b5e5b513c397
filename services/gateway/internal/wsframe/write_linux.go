package wsframe

import "golang.org/x/sys/unix"

// writeNow writes what a socket that does not block takes at once, and returns how many bytes that
// is. What keeps it from taking any is found out by the next write.
func writeNow(fd uintptr, parts [][]byte) int {
	n, _ := unix.Writev(int(fd), parts)
	return max(n, 0)
}
