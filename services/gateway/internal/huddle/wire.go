package huddle

import (
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

const (
	// currentProtocol is the highest version of the protocol. Version 2 added the header, and version 3
	// the epoch.
	currentProtocol = 3
	// headerBytes is the size of the header that precedes the Opus packet since version 2.
	headerBytes = 8
)

// request is a text message from a client.
type request struct {
	Type     string          `json:"type"`
	Event    json.RawMessage `json:"event"`
	Parent   string          `json:"parent_channel_id"`
	Protocol int             `json:"protocol_version"`
}

// parseRequest decodes a text message. A malformed one has no type.
func parseRequest(msg []byte) request {
	r := request{Protocol: 1}
	if json.Unmarshal(msg, &r) != nil {
		return request{}
	}
	return r
}

// validFrame reports whether a client's binary message may be forwarded.
func validFrame(protocol int, frame []byte) bool {
	return len(frame) > 0 && len(frame) <= maxFrameBytes && (protocol == 1 || len(frame) > headerBytes)
}

// audioFrame returns a client's frame as the other peers receive it.
func audioFrame(protocol int, sender *busv1.HuddlePeer, frame []byte) wsframe.Frame {
	prefix := []byte{byte(sender.GetIndex()), byte(sender.GetEpoch())}
	if protocol < currentProtocol {
		prefix = prefix[:1]
	}
	return wsframe.Binary(prefix, frame)
}

func textFrame(message any) wsframe.Frame {
	text, _ := json.Marshal(message) // strings and numbers cannot fail
	return wsframe.Text(nil, text)
}

// identity describes a peer to clients.
type identity struct {
	PubKey string `json:"pubkey"`
	Index  uint32 `json:"peer_index"`
	Epoch  uint32 `json:"epoch"`
}

func identify(p *busv1.HuddlePeer) *identity {
	return &identity{hex.EncodeToString(p.GetPubkey()), p.GetIndex(), p.GetEpoch()}
}

// rosterFrame returns a joined, left or roster message. subject is nil in a roster message, and peers is
// nil in a left message.
func rosterFrame(typ string, revision uint64, subject *busv1.HuddlePeer, peers []*busv1.HuddlePeer) wsframe.Frame {
	message := struct {
		Type     string `json:"type"`
		Revision uint64 `json:"revision"`
		*identity
		Peers []*identity `json:"peers,omitempty"`
	}{Type: typ, Revision: revision}
	if subject != nil {
		message.identity = identify(subject)
	}
	for _, p := range peers {
		message.Peers = append(message.Peers, identify(p))
	}
	return textFrame(message)
}

// refusal is an error message, which is the last one on its socket.
type refusal struct {
	Type      string `json:"type"`
	Message   string `json:"message"`
	Code      string `json:"code,omitempty"`
	Current   int    `json:"current_version,omitempty"`
	Pinned    int    `json:"pinned_version,omitempty"`
	Requested int    `json:"requested_version,omitempty"`

	outcome string // for metrics, and the code for a client that wants one where Buzz has none
}

func coded(code, message string) *refusal {
	return &refusal{Type: "error", Message: message, Code: code, outcome: code}
}

func uncoded(outcome, message string) *refusal {
	return &refusal{Type: "error", Message: message, outcome: outcome}
}

// Clients match some of these messages.
var (
	authFailed  = uncoded("unauthenticated", "auth failed")
	notMember   = uncoded("not_member", "not a member")
	disabled    = coded("huddle_audio_unavailable", "huddle audio unavailable in this deployment")
	roomEnded   = coded("room_ended", "huddle has ended")
	roomFull    = coded("room_full", "room participant capacity reached")
	removed     = coded("removed", "you are no longer in this huddle")
	tooFrequent = coded(codeRetry, "rate-limited: too many attempts to join a huddle, try again later")
	unavailable = coded(codeRetry, "error: cannot join the huddle at the moment, try again")
)

// codeRetry marks a refusal that may not last.
const codeRetry = "join_rejected"

// denial returns the refusal for a failed check of community access.
func denial(err error) *refusal {
	if reason := fault.ReasonOf(err); reason == fault.Restricted || reason == fault.Blocked {
		return uncoded("no_access", fault.Frame(err))
	}
	return coded(codeRetry, fault.Frame(err))
}

func unsupportedProtocol(requested int) *refusal {
	r := coded("unsupported_version",
		fmt.Sprintf("huddle audio protocol v%d not supported; relay max is v%d", requested, currentProtocol))
	r.Current = currentProtocol
	return r
}

// refusalOf returns the refusal in ingest's response, or nil.
func refusalOf(resp *ingestv1.JoinHuddleResponse, requested int) *refusal {
	switch resp.GetRefusal() {
	case ingestv1.HuddleRefusal_HUDDLE_REFUSAL_UNSPECIFIED:
		return nil
	case ingestv1.HuddleRefusal_HUDDLE_REFUSAL_ENDED:
		return roomEnded
	case ingestv1.HuddleRefusal_HUDDLE_REFUSAL_FULL:
		return roomFull
	case ingestv1.HuddleRefusal_HUDDLE_REFUSAL_PROTOCOL:
		r := coded("upgrade_required",
			fmt.Sprintf("this huddle is using audio protocol v%d; your client requested v%d", resp.GetProtocol(), requested))
		r.Pinned = int(resp.GetProtocol())
		r.Requested = requested
		return r
	default:
		return notMember
	}
}
