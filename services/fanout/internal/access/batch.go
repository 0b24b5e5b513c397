package access

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Batch fetches the first permissions of keys on many topics of one community, in one call. It refers to
// no Topic, so another goroutine can run the check. It is not safe for concurrent use.
type Batch struct {
	request *searchv1.CheckAccessRequest
	keys    map[nostr.PubKey]uint32 // indexes into the request's keys
	results map[reader]checkResult
}

// reader is a key on a topic.
type reader struct {
	channel string
	key     nostr.PubKey
}

// NewBatch returns an empty Batch.
func NewBatch(community tenant.ID) *Batch {
	return &Batch{
		request: &searchv1.CheckAccessRequest{Community: int64(community)},
		keys:    make(map[nostr.PubKey]uint32), results: make(map[reader]checkResult),
	}
}

// Add asks for the permission of key on a channel, or on the global topic if channel is empty. It does
// nothing once the batch has MaxKeys entries.
func (b *Batch) Add(channel string, key nostr.PubKey) {
	if _, added := b.results[reader{channel, key}]; added || b.Len() == MaxKeys {
		return
	}
	b.results[reader{channel, key}] = checkResult{}
	if _, ok := b.keys[key]; !ok {
		b.keys[key] = uint32(len(b.keys))
		b.request.Pubkeys = append(b.request.Pubkeys, key[:])
	}
	if channel != "" {
		b.request.ChannelChecks = append(b.request.ChannelChecks, &searchv1.ChannelCheck{Channel: channel, Key: b.keys[key]})
	}
}

// Len returns the number of permissions that were asked for.
func (b *Batch) Len() int { return len(b.results) }

// Check fetches the permissions, without retries. After an error, the batch has none.
func (b *Batch) Check(ctx context.Context, c Checker) error {
	out, err := check(ctx, c, b.request, Versions{})
	if err != nil {
		return err
	}
	global := checkResults(b.request, out)
	for key, i := range b.keys {
		b.results[reader{"", key}] = global[i]
	}
	for i, asked := range b.request.GetChannelChecks() {
		answer := out.GetChannelPermissions()[i]
		v := global[asked.GetKey()]
		v.allowed = answer.GetAllowed()
		v.versions.ChannelID = answer.GetChannelId()
		v.versions.Channel = answer.GetAclVersion()
		b.results[reader{asked.GetChannel(), nostr.PubKey(b.request.GetPubkeys()[asked.GetKey()])}] = v
	}
	return nil
}

// Fill gives the batch's permissions to those of t's permissions that have none.
func (b *Batch) Fill(t *Topic, permissions []*Permission) {
	for _, p := range permissions {
		if !p.known {
			p.checkResult = b.results[reader{t.Channel, p.key}]
		}
	}
}
