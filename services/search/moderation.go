package search

import (
	"context"
	"encoding/json"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// storeLists maps each NIP-86 list, except for the reported events, to its store equivalent.
var storeLists = map[string]store.List{
	"listbannedpubkeys":  store.BannedPubKeys,
	"listallowedpubkeys": store.Members,
	"listbannedevents":   store.BannedEvents,
	"listallowedkinds":   store.AllowedKinds,
	"listblockedips":     store.BlockedNetworks,
}

// managementEntry is an element of a NIP-86 list. Exactly one of its first three fields is set.
type managementEntry struct {
	PubKey string `json:"pubkey,omitempty"`
	ID     string `json:"id,omitempty"`
	IP     string `json:"ip,omitempty"`
	Reason string `json:"reason,omitempty"`
}

func (s *Service) readManagement(
	ctx context.Context, c httpapi.Caller, in api.ManagementMethod,
) (out api.ManagementResult, err error) {
	var entries []store.Entry
	switch list, ok := storeLists[in.Method]; {
	case ok:
		entries, err = s.store.Moderation(ctx, c.Community, c.PubKey, list)
	case in.Method == "listeventsneedingmoderation":
		entries, err = s.store.ReportedEvents(ctx, c.Community, c.PubKey, s.now().Unix(), s.cfg.MaxResponseSize)
	default:
		err = fault.New(fault.Invalid, "unknown method: see supportedmethods")
	}
	if err != nil {
		return out, err
	}
	result := make([]any, len(entries))
	for i, e := range entries {
		switch in.Method {
		case "listallowedkinds":
			result[i] = json.Number(e.Value)
		case "listblockedips":
			result[i] = managementEntry{IP: e.Value, Reason: e.Reason}
		case "listbannedpubkeys", "listallowedpubkeys":
			result[i] = managementEntry{PubKey: e.Value, Reason: e.Reason}
		default:
			result[i] = managementEntry{ID: e.Value, Reason: e.Reason}
		}
	}
	out.Result, err = json.Marshal(result)
	return out, err
}
