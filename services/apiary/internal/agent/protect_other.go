//go:build !linux

package agent

// Protect has an effect only on Linux.
func Protect() error { return nil }
