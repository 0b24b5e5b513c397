package moderation

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// Handle registers the NIP-86 methods that change a community, and api.GetOwnBan.
func (s *Store) Handle(m *httpapi.Mux) {
	m.Handle(api.ApplyManagement, s.manage)
	m.Handle(api.GetOwnBan, s.getOwnBan)
}

func (s *Store) manage(
	ctx context.Context, c httpapi.Caller, body api.Verbatim[api.ManagementCall],
) (out api.ManagementResult, err error) {
	var call api.ManagementCall
	if err := json.Unmarshal(body, &call); err != nil {
		return out, fault.Wrap(fault.Invalid, "the body must be an object with a method and an array of params", err)
	}
	p := &params{method: call.Method, rest: call.Params, address: c.IP}
	change := p.change()
	reason := p.reason()
	if p.err != nil {
		return out, p.err
	}
	result, err := s.Moderate(ctx, Request{Community: c.Community, Actor: c.PubKey, Reason: reason}, change)
	return api.ManagementResult{Result: json.RawMessage("true"), AdmittedBy: result.AdmittedBy}, err
}

// params reads the parameters of a NIP-86 call in order, and keeps the first error.
type params struct {
	method  string
	rest    []json.RawMessage
	address netip.Addr // the caller's
	err     error
}

// change reads the parameters of one of api.ManagementChanges, up to the optional reason.
func (p *params) change() Change {
	switch p.method {
	case "banpubkey":
		return BanPubKey(p.key())
	case "unbanpubkey":
		return UnbanPubKey(p.key())
	case "allowpubkey":
		return AllowPubKey(p.key())
	case "unallowpubkey":
		return UnallowPubKey(p.key())
	case "assignrole":
		if len(p.rest) == 1 {
			p.fail("assignrole requires a key and a role")
		}
		return AssignRole(p.key(), policy.Role(p.text()))
	case "banevent":
		return BanEvent(p.key())
	case "allowevent":
		return AllowEvent(p.key())
	case "allowkind":
		return AllowKind(nostr.Kind(p.number("a kind", math.MaxUint16)))
	case "disallowkind":
		return DisallowKind(nostr.Kind(p.number("a kind", math.MaxUint16)))
	case "blockip":
		network := p.network()
		if network.Contains(p.address) {
			p.fail("the network contains your own address, " + p.address.String() + ", so you could not unblock it")
		}
		return BlockNetwork(network)
	case "unblockip":
		return UnblockNetwork(p.network())
	case "changerelayname":
		return UpdateSettings(api.Settings{Name: new(p.text())})
	case "changerelaydescription":
		return UpdateSettings(api.Settings{Description: new(p.text())})
	case "changerelayicon":
		return UpdateSettings(api.Settings{Icon: new(p.text())})
	case "changerelayminpow":
		return UpdateSettings(api.Settings{MinPow: new(p.number("a difficulty", api.MaxPowBits))})
	}
	p.fail("unknown method: see supportedmethods")
	return Change{}
}

func (p *params) fail(message string) {
	if p.err == nil {
		p.err = fault.New(fault.Invalid, message)
	}
}

// next decodes the next parameter into v, and reports whether it has that type.
func (p *params) next(v any) bool {
	if len(p.rest) == 0 {
		p.fail(p.method + " requires a parameter")
		return false
	}
	param := p.rest[0]
	p.rest = p.rest[1:]
	return string(param) != "null" && json.Unmarshal(param, v) == nil
}

func (p *params) text() (text string) {
	if !p.next(&text) {
		p.fail("a parameter must be a string")
	}
	return text
}

func (p *params) reason() string {
	if len(p.rest) == 0 || string(p.rest[0]) == "null" {
		return ""
	}
	reason := p.text()
	if len(reason) > api.MaxReasonBytes || strings.ContainsRune(reason, 0) {
		p.fail(fmt.Sprintf("reason must be text of at most %d bytes", api.MaxReasonBytes))
	}
	return reason
}

// key reads a public key or an event ID.
func (p *params) key() [32]byte {
	id, err := nostr.ParseID(p.text())
	if err != nil {
		p.fail("a key or id must be 64 lowercase hexadecimal digits")
	}
	return id
}

func (p *params) number(noun string, maximum int) (n int) {
	if !p.next(&n) || n < 0 || n > maximum {
		p.fail(fmt.Sprintf("%s must be a number from 0 to %d", noun, maximum))
	}
	return n
}

func (p *params) network() netip.Prefix {
	network, err := parseNetwork(p.text())
	if err != nil {
		p.fail(fault.Message(err))
	}
	return network
}

// parseNetwork parses an IP address or CIDR prefix into canonical form: masked, with IPv4-mapped
// addresses converted to IPv4. It rejects /0, which would lock out the moderators too.
func parseNetwork(text string) (netip.Prefix, error) {
	malformed := fault.New(fault.Invalid, "the parameter must be an IP address or network, such as 2001:db8::/32").
		WithCode(errcode.NetworkInvalid)
	network, err := netip.ParsePrefix(text)
	if err != nil {
		addr, err := netip.ParseAddr(text)
		if err != nil || addr.Zone() != "" {
			return netip.Prefix{}, malformed
		}
		network = netip.PrefixFrom(addr, addr.BitLen())
	}
	if addr := network.Addr(); addr.Is4In6() {
		if network.Bits() < 96 {
			return netip.Prefix{}, malformed
		}
		network = netip.PrefixFrom(addr.Unmap(), network.Bits()-96)
	}
	if network.Bits() == 0 {
		return netip.Prefix{}, fault.New(fault.Invalid, "ip must not be a /0 network").WithCode(errcode.NetworkInvalid)
	}
	return network.Masked(), nil
}
