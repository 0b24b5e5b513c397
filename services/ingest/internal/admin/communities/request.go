package communities

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
)

func parseSpec(ctx context.Context, in api.CommunityRequest) (c Spec, err error) {
	c = Spec{Host: in.Host, Aliases: in.Aliases, Name: in.Name, Description: in.Description, Existing: RotateOwner}
	if len(in.Aliases) >= MaxHosts {
		return c, ErrTooManyHosts
	}
	for _, host := range c.hosts() {
		if err := CheckNewHost(ctx, host); err != nil {
			return c, err
		}
	}
	c.Access = cmp.Or(in.Access, api.AccessOpen)
	if in.Owner != "" {
		owner, err := parseKey(in.Owner, "initial_owner_pubkey")
		if err != nil {
			return c, err
		}
		c.Owner = &owner
		c.Access = cmp.Or(in.Access, api.AccessClosed)
	}
	initial := api.Settings{Name: &c.Name, Description: &c.Description, Access: &c.Access}
	if err := initial.Validate(); err != nil {
		return c, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	switch {
	case in.CreateOnly && c.Owner == nil:
		return c, fault.New(fault.Invalid, "create_only requires initial_owner_pubkey")
	case c.Access == api.AccessClosed && c.Owner == nil:
		return c, fault.New(fault.Invalid, "a closed community requires initial_owner_pubkey")
	case in.CreateOnly:
		c.Existing = RejectExisting
	case in.KeepOwner:
		c.Existing = KeepExisting
	}
	return c, nil
}

// Resolve returns the ID of the community that an operator's request names. It can return a
// fault.Invalid error and txn.ErrNoCommunity.
func (s *Store) Resolve(ctx context.Context, ref api.CommunityRef) (tenant.ID, error) {
	r, err := parseRef(ref)
	if err != nil {
		return 0, err
	}
	return s.Find(ctx, r)
}

func parseRef(ref api.CommunityRef) (r Ref, err error) {
	switch {
	case ref.CommunityID != "":
		r.UUID = strings.ToLower(ref.CommunityID)
		if id, err := uuid.Parse(r.UUID); err != nil || id.String() != r.UUID {
			return r, fault.New(fault.Invalid, "malformed community id")
		}
	case ref.Host != "":
		r.Host, err = parseHost(ref.Host)
	default:
		err = fault.New(fault.Invalid, "a host or a community ID is required")
	}
	return r, err
}

func parseHost(host string) (string, error) {
	normal, err := tenant.NormalizeHost(host)
	if err != nil {
		return "", fault.Wrap(fault.Invalid, "malformed host", err)
	}
	return normal, nil
}

// CheckNewHost rejects a host that is malformed, not normalized, or one of the operator API's own.
func CheckNewHost(ctx context.Context, host string) error {
	if tenant.Matches(httpapi.CallerFrom(ctx).Hosts, host) {
		return conflict(errcode.HostTaken, "the host is reserved for the operator API", nil)
	}
	if err := tenant.ValidateHost(host); err != nil {
		return fault.Wrap(fault.Invalid, "malformed host: use the normalized_host returned by /availability", err)
	}
	return nil
}

func parseKey(text, field string) (nostr.PubKey, error) {
	key, err := nip19.ParsePubKey(text)
	if err != nil {
		return key, fault.Wrap(fault.Invalid, field+" must be a public key", err)
	}
	return key, nil
}

// parseExpectedOwner returns nil only if the request has explicitly waived the check.
func parseExpectedOwner(text, field string, anyOwner bool) (*nostr.PubKey, error) {
	switch {
	case text == "" && anyOwner:
		return nil, nil
	case text == "":
		return nil, fault.New(fault.Invalid, field+" is required; if the community has no owner, "+
			"assign one by repeating the create request with initial_owner_pubkey")
	}
	key, err := parseKey(text, field)
	return &key, err
}

// conflict starts its message with the code, where Buzz's clients look for it.
func conflict(code errcode.Code, message string, cause error) *fault.Error {
	return fault.Wrap(fault.Exists, string(code)+": "+message, cause).WithCode(code)
}

// Explain converts a store error to a client-facing fault. Operators may see every community, so the
// messages hide nothing.
func Explain(err error) error {
	var host *HostError
	var quota *OwnerQuotaError
	switch {
	case errors.Is(err, ErrNoOwner):
		return fault.Wrap(fault.NotFound, "the community has no owner", err)
	case errors.Is(err, ErrCommunityExists):
		return fault.Wrap(fault.Exists, "community already exists", err)
	case errors.Is(err, ErrOwnerConflict):
		return conflict(errcode.OwnerConflict, "the community has a different owner", err)
	case errors.Is(err, ErrNotArchived):
		return conflict(errcode.NotArchived, "archive the community first", err)
	case errors.Is(err, ErrHeld):
		return conflict(errcode.Conflict, "the community is under a legal hold; the operator must end it first", err)
	case errors.Is(err, ErrMoved):
		return conflict(errcode.Moved, "another cell serves the community; this copy can only be deleted", err)
	case errors.Is(err, ErrDeletionConflict):
		return conflict(errcode.DeletionConflict, "request_id does not match this community's deletion request", err)
	case errors.As(err, &host) && host.Retired:
		return conflict(errcode.HostRetired, host.Error(), err)
	case errors.As(err, &host):
		return conflict(errcode.HostTaken, host.Error(), err)
	case errors.As(err, &quota):
		return &httpapi.DetailedError{
			Cause: conflict(errcode.LimitReached, quota.Error(), err), Details: api.ErrorDetails{MaxCommunities: quota.Max},
		}
	case errors.Is(err, ErrTooManyHosts):
		return conflict(errcode.LimitReached, fmt.Sprintf("a community can have at most %d hosts", MaxHosts), err)
	case errors.Is(err, ErrPrimaryHost):
		return fault.Wrap(fault.Invalid, ErrPrimaryHost.Error(), err)
	case errors.Is(err, membership.ErrBanned):
		return httpapi.Reject(errcode.Conflict, "the key is banned: lift the ban first")
	}
	return err
}
