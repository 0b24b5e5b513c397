//go:build !linux

package sandbox

import (
	"context"
	"errors"
)

// Available returns an error if the platform lacks the built-in sandbox.
func Available() error { return errors.New("the built-in sandbox needs Linux") }

func supervise(context.Context, Policy, []string) (int, error) { return 0, Available() }

// Protect has an effect only on Linux.
func Protect() error { return nil }
