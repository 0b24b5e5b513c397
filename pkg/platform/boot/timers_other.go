//go:build !linux

package boot

// RelaxTimers has an effect only on Linux.
func RelaxTimers() {}
