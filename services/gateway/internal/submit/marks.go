package submit

import (
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// MarksRequest returns the request with which ingest applies a reader's marks.
func MarksRequest(community tenant.ID, reader nostr.PubKey, update api.ReadUpdate) *ingestv1.MarkReadRequest {
	req := &ingestv1.MarkReadRequest{Community: int64(community), Reader: reader[:], Client: update.Client}
	for _, m := range update.Marks {
		req.Marks = append(req.Marks, &ingestv1.ReadMark{
			Channel: m.Channel, Thread: api.IDBytes(m.Thread), Message: api.IDBytes(m.Message), Unread: m.Unread,
			Follow: m.Follow, Position: m.Position,
		})
	}
	return req
}
