package operator

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

func byHost(host string) *ingestv1.CommunityRef {
	return &ingestv1.CommunityRef{By: &ingestv1.CommunityRef_Host{Host: host}}
}

// Archive takes a community offline and keeps its data.
func (d *Directory) Archive(ctx context.Context, host string) error {
	response, err := d.client.ArchiveCommunity(ctx, &ingestv1.ArchiveCommunityRequest{Community: byHost(host)})
	if err != nil {
		return explainCommunityError("archive "+host, err)
	}
	host = cmp.Or(response.GetHost(), canonical(host))
	since := response.GetArchiveTime().AsTime().UTC().Format(time.RFC3339)
	if !response.GetAnnounced() {
		return d.print(host, "archived",
			"archived %s at %s; NATS is unreachable, so connections may stay open for 30 seconds", host, since)
	}
	return d.print(host, "archived", "archived %s at %s", host, since)
}

// Reconnect asks a community's clients to connect again. It prints nothing.
func (d *Directory) Reconnect(ctx context.Context, host string) error {
	if _, err := d.client.ReconnectClients(ctx, &ingestv1.ReconnectClientsRequest{Community: byHost(host)}); err != nil {
		return explainCommunityError("reconnect the clients of "+host, err)
	}
	return nil
}

// Unarchive brings an archived community back online.
func (d *Directory) Unarchive(ctx context.Context, host string) error {
	response, err := d.client.UnarchiveCommunity(ctx, &ingestv1.UnarchiveCommunityRequest{Community: byHost(host)})
	if err != nil {
		return explainCommunityError("unarchive "+host, err)
	}
	return d.print(host, "unarchived", "unarchived %s (%s)", cmp.Or(response.GetHost(), canonical(host)), cacheNote)
}

// Transfer changes the owner of a community. If from is empty, it replaces the longest-serving
// owner, if any.
func (d *Directory) Transfer(ctx context.Context, host, to, from string) error {
	request := &ingestv1.TransferCommunityRequest{Community: byHost(host)}
	var err error
	if request.NewOwner, err = parsePubKey(to); err != nil {
		return err
	}
	if from != "" {
		if request.ExpectedOwner, err = parsePubKey(from); err != nil {
			return err
		}
	}
	response, err := d.client.TransferCommunity(ctx, request)
	switch {
	case err != nil:
		return explainCommunityError("transfer "+host, err)
	case !response.GetTransferred():
		return d.print(host, "already_owner", "%x already owns %s", request.GetNewOwner(), canonical(host))
	case len(response.GetPreviousOwner()) == 0:
		return d.print(host, "transferred", "%x now owns %s, which had no owner", request.GetNewOwner(), canonical(host))
	}
	return d.print(host, "transferred", "%x now owns %s; %x is a member", request.GetNewOwner(), canonical(host),
		response.GetPreviousOwner())
}

// Delete starts deleting an archived community. Repeating the call with the same requestID prints
// the progress.
func (d *Directory) Delete(ctx context.Context, host, owner, requestID string) error {
	key, err := parsePubKey(owner)
	if err != nil {
		return err
	}
	response, err := d.client.DeleteCommunity(ctx,
		&ingestv1.DeleteCommunityRequest{Community: byHost(host), Owner: key, RequestId: requestID})
	if err != nil {
		return explainCommunityError("delete "+host, err)
	}
	switch response.GetStage() {
	case ingestv1.DeletionStage_DELETION_STAGE_DELETED:
		return d.print(host, "deleted", "deleted %s (%d rows); its hostnames are reserved until released", canonical(host),
			response.GetRemoved())
	case ingestv1.DeletionStage_DELETION_STAGE_PURGING:
		return d.print(host, "purging", "deleting %s (%d rows so far)", canonical(host), response.GetRemoved())
	default:
		return d.print(host, "requested", "scheduled %s for deletion; repeat this command to see the progress",
			canonical(host))
	}
}

// AddAlias adds a hostname to a community.
func (d *Directory) AddAlias(ctx context.Context, host, alias string) error {
	response, err := d.client.PutHost(ctx, &ingestv1.PutHostRequest{Community: byHost(host), Alias: alias})
	switch {
	case err != nil:
		return Explain("add alias "+alias+" to "+host, "ingest", err)
	case !response.GetAdded():
		return d.print(host, "existed", "%s is already an alias of %s", canonical(alias), canonical(host))
	}
	return d.print(host, "added", "added alias %s to %s (%s)", canonical(alias), canonical(host), cacheNote)
}

// RemoveAlias removes a hostname from a community.
func (d *Directory) RemoveAlias(ctx context.Context, host, alias string) error {
	if _, err := d.client.RemoveHost(ctx, &ingestv1.RemoveHostRequest{Community: byHost(host), Alias: alias}); err != nil {
		return Explain("remove alias "+alias+" from "+host, "ingest", err)
	}
	return d.print(host, "removed", "removed alias %s from %s; its connections will be closed", canonical(alias),
		canonical(host))
}

// Release makes a deleted community's hostname available for reuse.
func (d *Directory) Release(ctx context.Context, host string) error {
	response, err := d.client.ReleaseHost(ctx, &ingestv1.ReleaseHostRequest{Host: host})
	switch {
	case err != nil:
		return Explain("release "+host, "ingest", err)
	case !response.GetReleased():
		return d.print(host, "free", "%s is not reserved", canonical(host))
	}
	return d.print(host, "released", "released %s", canonical(host))
}

// explainCommunityError adds a hint to NotFound, which ingest also returns for a wrong owner and
// for a community that is being deleted.
func explainCommunityError(op string, err error) error {
	explained := Explain(op, "ingest", err)
	if status.Code(err) == codes.NotFound {
		return fmt.Errorf(`%w; check its state with "apiary community list" `+
			`and its owner with "apiary community members"`, explained)
	}
	return explained
}
