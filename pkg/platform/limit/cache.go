package limit

// Cache is a map of limited size, such as a cache of package golang-lru. Use it as the type of a struct's field.
// With the library's own type there, Go would compile the library again in each package that sees the struct.
type Cache[K comparable, V any] interface {
	// Add stores a value, and reports whether that evicted another.
	Add(key K, value V) (evicted bool)
	// Get returns a value, and marks it as recently used.
	Get(key K) (value V, ok bool)
	// Peek is like Get, but does not mark the value.
	Peek(key K) (value V, ok bool)
	// Remove deletes a value, and reports whether it existed.
	Remove(key K) (present bool)
	// Len returns the number of values.
	Len() int
}
