package communities

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nostrpb"
	"github.com/apiary-relay/apiary/pkg/tenant"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	maxNameBytes        = 256
	maxDescriptionBytes = 4096
	maxRequestIDBytes   = 128
)

func parseSpec(req *ingestv1.CreateCommunityRequest) (c Spec, err error) {
	c = Spec{Name: req.GetName(), Description: req.GetDescription()}
	if c.Host, err = parseNewHost(req.GetHost()); err != nil {
		return c, err
	}
	if len(req.GetAliases()) >= MaxHosts {
		return c, rpcError(ErrTooManyHosts)
	}
	for _, alias := range req.GetAliases() {
		host, err := parseNewHost(alias)
		if err != nil {
			return c, err
		}
		c.Aliases = append(c.Aliases, host)
	}
	if err := checkProfile(c.Name, c.Description); err != nil {
		return c, err
	}
	switch req.GetAccess() {
	case ingestv1.Access_ACCESS_OPEN:
		c.Access = AccessOpen
	case ingestv1.Access_ACCESS_CLOSED:
		c.Access = AccessClosed
	case ingestv1.Access_ACCESS_PUBLIC:
		c.Access = AccessPublic
	default:
		return c, fault.New(fault.Invalid, "access must be open, closed or public")
	}
	if len(req.GetOwner()) > 0 || c.Access == AccessClosed {
		owner, err := nostrpb.Fixed[nostr.PubKey](req.GetOwner(), "owner")
		if err != nil {
			return c, err
		}
		c.Owner = &owner
	}
	switch req.GetExisting() {
	case ingestv1.Existing_EXISTING_UNSPECIFIED:
	case ingestv1.Existing_EXISTING_REFUSE:
		c.Existing = RejectExisting
	case ingestv1.Existing_EXISTING_ROTATE_OWNER:
		c.Existing = RotateOwner
	default:
		return c, fault.New(fault.Invalid, "unknown value for existing")
	}
	return c, nil
}

func (s *Server) member(ctx context.Context, host string, key []byte) (int64, nostr.PubKey, error) {
	pubkey, err := nostrpb.Fixed[nostr.PubKey](key, "pubkey")
	if err != nil {
		return 0, pubkey, err
	}
	community, err := s.community(ctx, host)
	return community, pubkey, err
}

func (s *Server) community(ctx context.Context, host string) (int64, error) {
	return s.find(ctx, &ingestv1.CommunityRef{By: &ingestv1.CommunityRef_Host{Host: host}})
}

func (s *Server) find(ctx context.Context, ref *ingestv1.CommunityRef) (int64, error) {
	r, err := parseRef(ref)
	if err != nil {
		return 0, err
	}
	id, err := s.Store.Find(ctx, r)
	if err != nil {
		return 0, rpcError(err)
	}
	return id, nil
}

func parseRef(ref *ingestv1.CommunityRef) (r Ref, err error) {
	switch by := ref.GetBy().(type) {
	case *ingestv1.CommunityRef_Host:
		r.Host, err = parseHost(by.Host)
	case *ingestv1.CommunityRef_Uuid:
		r.UUID = strings.ToLower(by.Uuid)
		if !isUUID(r.UUID) {
			err = fault.New(fault.Invalid, "malformed community id")
		}
	default:
		err = fault.New(fault.Invalid, "a host or a community ID is required")
	}
	return r, err
}

// isUUID reports whether text has the 8-4-4-4-12 form.
func isUUID(text string) bool {
	digits := strings.ReplaceAll(text, "-", "")
	_, err := hex.DecodeString(digits)
	return err == nil && len(digits) == 32 && len(text) == 36 &&
		text[8] == '-' && text[13] == '-' && text[18] == '-' && text[23] == '-'
}

func parseHost(host string) (string, error) {
	normal, err := tenant.NormalizeHost(host)
	if err != nil {
		return "", fault.Wrap(fault.Invalid, "malformed host", err)
	}
	return normal, nil
}

// parseNewHost is like parseHost but also checks that the host may be assigned to a community.
func parseNewHost(host string) (string, error) {
	normal, err := parseHost(host)
	if err != nil {
		return "", err
	}
	if err := tenant.ValidateHost(normal); err != nil {
		return "", fault.Wrap(fault.Invalid, "malformed host", err)
	}
	return normal, nil
}

func checkProfile(name, description string) error {
	return errors.Join(checkText("name", name, maxNameBytes), checkText("description", description, maxDescriptionBytes))
}

func checkText(field, text string, maxBytes int) error {
	if len(text) > maxBytes || strings.ContainsRune(text, 0) || !utf8.ValidString(text) {
		return fault.New(fault.Invalid, fmt.Sprintf("%s must be text of at most %d bytes", field, maxBytes))
	}
	return nil
}

// optionalKey parses a public key, or returns nil if the field is empty.
func optionalKey(key []byte, field string) (*nostr.PubKey, error) {
	if len(key) == 0 {
		return nil, nil
	}
	k, err := nostrpb.Fixed[nostr.PubKey](key, field)
	return &k, err
}

func keyBytes(k *nostr.PubKey) []byte {
	if k == nil {
		return nil
	}
	return k[:]
}

// rpcError converts a store error to a client-facing fault. Operators may see every community, so
// the messages hide nothing.
func rpcError(err error) error {
	var host *HostError
	var quota *OwnerQuotaError
	switch {
	case errors.Is(err, txn.ErrNoCommunity):
		return fault.Wrap(fault.NotFound, "community not found", err)
	case errors.Is(err, ErrNoOwner):
		return fault.Wrap(fault.NotFound, "the community has no owner", err)
	case errors.Is(err, ErrRequiresSignIn):
		return fault.Wrap(fault.Invalid, "the community requires company sign-in; an owner must turn that off first", err)
	case errors.Is(err, ErrNoMembers):
		return fault.Wrap(fault.Invalid, "no_members: add an owner before closing the community",
			err)
	case errors.Is(err, ErrCommunityExists):
		return fault.Wrap(fault.Exists, "community already exists", err)
	case errors.Is(err, ErrOwnerConflict):
		return fault.Wrap(fault.Exists, "owner_conflict: the community has a different owner", err)
	case errors.Is(err, ErrNotArchived):
		return fault.Wrap(fault.Exists, "not_archived: archive the community first", err)
	case errors.Is(err, ErrMoved):
		return fault.Wrap(fault.Exists, "moved: another cell serves the community; this copy can only be deleted", err)
	case errors.Is(err, ErrDeletionConflict):
		return fault.Wrap(fault.Exists,
			"deletion_conflict: request_id does not match this community's deletion request", err)
	case errors.As(err, &host) && host.Retired:
		return fault.Wrap(fault.Exists, "host_retired: "+host.Error(), err)
	case errors.As(err, &host):
		return fault.Wrap(fault.Exists, "host_taken: "+host.Error(), err)
	case errors.As(err, &quota):
		return fault.Wrap(fault.Exists, "limit_reached: "+quota.Error(), err)
	case errors.Is(err, ErrTooManyHosts):
		return fault.Wrap(fault.Invalid, fmt.Sprintf("a community can have at most %d hosts", MaxHosts), err)
	case errors.Is(err, ErrPrimaryHost):
		return fault.Wrap(fault.Invalid, err.Error(), err)
	case errors.Is(err, membership.ErrBanned):
		return fault.Wrap(fault.Invalid, "the key is banned: lift the ban first", err)
	}
	return txn.RPCError(err, "update the directory")
}
