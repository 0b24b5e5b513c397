// Package limit divides a replica's resources among the people and communities that use them.
//
// [Shares] charges a [QuotaOwner] under several limits at once, and is what most callers need. [PreemptivePool] is for
// slots that can be taken back from their holders. [Bucket] and [Keyed] limit a single rate.
//
// Memory is bounded, and no type starts a goroutine. All but [Queue] are safe for concurrent use.
package limit
