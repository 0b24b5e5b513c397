//go:build !linux

package engine

// seccompFlags leaves the profile to the engine's virtual machine. The helper refuses one that is too wide.
func seccompFlags(string) ([]string, error) { return nil, nil }
