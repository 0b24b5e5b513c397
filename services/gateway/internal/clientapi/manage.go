package clientapi

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"maps"
	"mime"
	"net/http"
	"net/netip"
	"slices"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
)

const (
	// mediaType is the media type of NIP-86 requests.
	mediaType = "application/nostr+json+rpc"
	// maxCommand is the maximum NIP-86 body in bytes. It fits a fully escaped 4,096-byte description.
	maxCommand = 32 << 10
)

// Manage serves the relay management API (NIP-86). Ingest and search check the caller's role.
func (a *API) Manage(w http.ResponseWriter, r *http.Request) {
	if t, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || t != mediaType {
		w.Header().Set("Allow", "GET, HEAD, POST, OPTIONS")
		httpapi.Error(w, http.StatusMethodNotAllowed, "POST requires Content-Type "+mediaType)
		return
	}
	a.serve(w, r, a.members(maxCommand), func(ctx context.Context, req request) (any, error) {
		var command struct {
			Method string  `json:"method"`
			Params []param `json:"params"`
		}
		if err := json.Unmarshal(req.Body, &command); err != nil {
			return nil, fault.Wrap(fault.Invalid, "the body must be an object with a method and an array of params", err)
		}
		return a.command(ctx, req, command.Method, command.Params)
	})
}

type manageResponse struct {
	Result any `json:"result"`
	// AdmittedBy extends NIP-86. It is the owner through which a removed agent still has access
	// (NIP-OA).
	AdmittedBy string `json:"admitted_by,omitempty"`
}

func (a *API) command(ctx context.Context, req request, method string, params []param) (manageResponse, error) {
	if method == "supportedmethods" {
		return manageResponse{Result: supportedMethods()}, nil
	}
	if list, ok := lists[method]; ok {
		resp, err := a.Search.ListModeration(ctx, &searchv1.ListModerationRequest{
			Community: req.community.ID, Actor: req.PubKey[:], List: list.list,
		})
		if err != nil {
			return manageResponse{}, err
		}
		rendered, err := list.render(resp.GetEntries())
		return manageResponse{Result: rendered}, err
	}
	change, ok := changes[method]
	if !ok {
		return manageResponse{}, fault.New(fault.Invalid, "unknown method: see supportedmethods")
	}
	in := &ingestv1.ModerateRequest{Community: req.community.ID, Actor: req.PubKey[:]}
	if len(params) == 0 {
		return manageResponse{}, fault.New(fault.Invalid, method+" requires a parameter")
	}
	if err := change(in, params[0]); err != nil {
		return manageResponse{}, err
	}
	if blocked, err := edge.ParseNetworks([]string{in.GetBlockIp()}); err == nil && blocked[0].Contains(req.IP) {
		return manageResponse{}, fault.New(fault.Invalid,
			"the network contains your own address, "+req.IP.String()+", so you could not unblock it")
	}
	params = params[1:]
	if assignment := in.GetAssignRole(); assignment != nil {
		if len(params) == 0 {
			return manageResponse{}, fault.New(fault.Invalid, method+" requires a key and a role")
		}
		role, err := params[0].text()
		if err != nil {
			return manageResponse{}, err
		}
		assignment.Role = role
		params = params[1:]
	}
	if len(params) > 0 && string(params[0]) != "null" {
		reason, err := params[0].text()
		if err != nil {
			return manageResponse{}, err
		}
		in.Reason = reason
	}
	resp, err := a.Moderation.Moderate(ctx, in)
	if err != nil {
		return manageResponse{}, err
	}
	return manageResponse{Result: true, AdmittedBy: hex.EncodeToString(resp.GetAdmittedBy())}, nil
}

// changes maps each mutating method to the parser of its first parameter. assignrole also takes a
// role. The optional last parameter is always a reason. changerelayminpow extends NIP-86.
var changes = map[string]func(*ingestv1.ModerateRequest, param) error{
	"banpubkey": func(r *ingestv1.ModerateRequest, p param) error {
		key, err := p.key()
		r.Change = &ingestv1.ModerateRequest_BanPubkey{BanPubkey: key}
		return err
	},
	"unbanpubkey": func(r *ingestv1.ModerateRequest, p param) error {
		key, err := p.key()
		r.Change = &ingestv1.ModerateRequest_UnbanPubkey{UnbanPubkey: key}
		return err
	},
	"allowpubkey": func(r *ingestv1.ModerateRequest, p param) error {
		key, err := p.key()
		r.Change = &ingestv1.ModerateRequest_AllowPubkey{AllowPubkey: key}
		return err
	},
	"unallowpubkey": func(r *ingestv1.ModerateRequest, p param) error {
		key, err := p.key()
		r.Change = &ingestv1.ModerateRequest_UnallowPubkey{UnallowPubkey: key}
		return err
	},
	"assignrole": func(r *ingestv1.ModerateRequest, p param) error {
		key, err := p.key()
		r.Change = &ingestv1.ModerateRequest_AssignRole{AssignRole: &ingestv1.RoleAssignment{Pubkey: key}}
		return err
	},
	"banevent": func(r *ingestv1.ModerateRequest, p param) error {
		id, err := p.key()
		r.Change = &ingestv1.ModerateRequest_BanEvent{BanEvent: id}
		return err
	},
	"allowevent": func(r *ingestv1.ModerateRequest, p param) error {
		id, err := p.key()
		r.Change = &ingestv1.ModerateRequest_AllowEvent{AllowEvent: id}
		return err
	},
	"allowkind": func(r *ingestv1.ModerateRequest, p param) error {
		kind, err := p.number("a kind", 1<<16-1)
		r.Change = &ingestv1.ModerateRequest_AllowKind{AllowKind: kind}
		return err
	},
	"disallowkind": func(r *ingestv1.ModerateRequest, p param) error {
		kind, err := p.number("a kind", 1<<16-1)
		r.Change = &ingestv1.ModerateRequest_DisallowKind{DisallowKind: kind}
		return err
	},
	"blockip": func(r *ingestv1.ModerateRequest, p param) error {
		network, err := p.network()
		r.Change = &ingestv1.ModerateRequest_BlockIp{BlockIp: network}
		return err
	},
	"unblockip": func(r *ingestv1.ModerateRequest, p param) error {
		network, err := p.network()
		r.Change = &ingestv1.ModerateRequest_UnblockIp{UnblockIp: network}
		return err
	},
	"changerelayname": func(r *ingestv1.ModerateRequest, p param) error {
		text, err := p.text()
		r.Change = &ingestv1.ModerateRequest_Name{Name: text}
		return err
	},
	"changerelaydescription": func(r *ingestv1.ModerateRequest, p param) error {
		text, err := p.text()
		r.Change = &ingestv1.ModerateRequest_Description{Description: text}
		return err
	},
	"changerelayicon": func(r *ingestv1.ModerateRequest, p param) error {
		text, err := p.text()
		r.Change = &ingestv1.ModerateRequest_Icon{Icon: text}
		return err
	},
	"changerelayminpow": func(r *ingestv1.ModerateRequest, p param) error {
		bits, err := p.number("a difficulty", 64)
		r.Change = &ingestv1.ModerateRequest_MinPow{MinPow: bits}
		return err
	},
}

// list describes a read-only method.
type list struct {
	list   searchv1.ModerationList
	render func([]*searchv1.ModerationEntry) (any, error)
}

var lists = map[string]list{
	"listbannedpubkeys":           {searchv1.ModerationList_MODERATION_LIST_BANNED_PUBKEYS, objects("pubkey")},
	"listallowedpubkeys":          {searchv1.ModerationList_MODERATION_LIST_ALLOWED_PUBKEYS, objects("pubkey")},
	"listbannedevents":            {searchv1.ModerationList_MODERATION_LIST_BANNED_EVENTS, objects("id")},
	"listeventsneedingmoderation": {searchv1.ModerationList_MODERATION_LIST_REPORTED_EVENTS, objects("id")},
	"listblockedips":              {searchv1.ModerationList_MODERATION_LIST_BLOCKED_IPS, objects("ip")},
	"listallowedkinds":            {searchv1.ModerationList_MODERATION_LIST_ALLOWED_KINDS, numbers},
}

// objects returns a renderer that turns each entry into {name: value, "reason": reason}.
func objects(name string) func([]*searchv1.ModerationEntry) (any, error) {
	return func(entries []*searchv1.ModerationEntry) (any, error) {
		all := make([]map[string]string, len(entries))
		for i, e := range entries {
			all[i] = map[string]string{name: e.GetValue()}
			if e.GetReason() != "" {
				all[i]["reason"] = e.GetReason()
			}
		}
		return all, nil
	}
}

// numbers renders entries as numbers.
func numbers(entries []*searchv1.ModerationEntry) (any, error) {
	all := make([]uint64, len(entries))
	for i, e := range entries {
		n, err := strconv.ParseUint(e.GetValue(), 10, 16)
		if err != nil {
			return nil, fault.Internal(err)
		}
		all[i] = n
	}
	return all, nil
}

func supportedMethods() []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(changes)), maps.Keys(lists))
	slices.Sort(all)
	return all
}

// param is an undecoded JSON parameter.
type param json.RawMessage

// UnmarshalJSON implements json.Unmarshaler.
func (p *param) UnmarshalJSON(b []byte) error {
	*p = append((*p)[:0], b...)
	return nil
}

func (p param) text() (string, error) {
	var s *string
	if err := json.Unmarshal(p, &s); err != nil || s == nil {
		return "", fault.New(fault.Invalid, "a parameter must be a string")
	}
	return *s, nil
}

// key parses a hex public key or event ID.
func (p param) key() ([]byte, error) {
	s, err := p.text()
	if err != nil {
		return nil, err
	}
	id, err := nostr.ParseID(s)
	if err != nil {
		return nil, fault.New(fault.Invalid, "a key or id must be 64 lowercase hexadecimal digits")
	}
	return id[:], nil
}

func (p param) number(noun string, maxValue uint32) (uint32, error) {
	var n *uint32
	if err := json.Unmarshal(p, &n); err != nil || n == nil || *n > maxValue {
		return 0, fault.New(fault.Invalid, noun+" must be a number from 0 to "+strconv.FormatUint(uint64(maxValue), 10))
	}
	return *n, nil
}

// network parses an IP address or CIDR prefix.
func (p param) network() (string, error) {
	s, err := p.text()
	if err != nil {
		return "", err
	}
	if _, err := netip.ParsePrefix(s); err == nil {
		return s, nil
	}
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		return s, nil
	}
	return "", fault.New(fault.Invalid, "the parameter must be an IP address or network, such as 2001:db8::/32")
}
