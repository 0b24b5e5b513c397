// Package access caches read permissions so that deliveries do not need a lookup.
//
// A Topic holds a permission for each subscribed key, tagged with the ACL versions at which search
// computed it. The permission applies to an event committed at those versions or earlier. Bans and
// attestations can expire without a version change, so a permission may also have an expiry time. It
// then applies only to events authorized before that time. All times come from the database clock.
//
// Topic.Carry extends a permission to later versions that ingest has said concern only other keys.
//
// A permission is also bound to the channel's surrogate key. A group ID can be reused after its
// channel is deleted, and the readers of one channel must not receive the events of the other.
//
// A missing or stale permission allows nothing: the caller must refresh it with Topic.Check before
// delivering. Per-event restrictions, such as gift wrap recipients, are handled by kind.AudienceOf.
//
// A Topic is not safe for concurrent use.
package access
