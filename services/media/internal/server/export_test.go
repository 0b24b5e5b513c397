package server

import (
	"iter"
	"maps"
)

// Patterns returns the patterns of all routes.
func Patterns() iter.Seq[string] { return maps.Keys(new(server).routes()) }
