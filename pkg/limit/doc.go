// Package limit provides token buckets and semaphores with bounded memory. All types are safe for
// concurrent use and start no goroutines.
package limit
