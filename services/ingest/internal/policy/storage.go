package policy

import (
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// maxExemptBytes is the size of the largest command, report, deletion or vanish request that a full
// community stores.
const maxExemptBytes = 4 << 10

// StorageFull rejects new content in a community that has reached its event-size quota.
var StorageFull = Restricted(
	"the community has reached its storage quota; delete channels, or ask the operator to raise event-size").
	WithCode(errcode.LimitReached)

// allowedWhenFull reports whether a full community accepts c. People must still be able to delete, report,
// moderate and manage access. Package events rejects a deletion that turns out to remove nothing.
func allowedWhenFull(c *Candidate, st *State) bool {
	switch {
	case !c.IsStored(), c.IsEphemeral(), c.Import != nil:
		return true
	case st.Stored[c.Key()]: // a retry must learn that its event was stored
		return true
	case c.RelaySigned && c.OnBehalfOf.IsZero(): // the status of a workflow run
		return true
	}
	exempt := c.Command != nil || c.Deletion != nil || c.Vanish != nil || c.Event.Kind == nostr.KindReport
	return exempt && len(c.Raw) <= maxExemptBytes
}
