package moveload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

// verify compares the community with what was acknowledged, and adds a row for each kind of write.
func (t *team) verify(ctx context.Context, total *result, table *summary.Table) error {
	total.Forbidden += t.twoCopies
	for _, check := range []struct {
		name  string
		count int
		run   func(context.Context) (result, error)
	}{
		{"messages", len(t.messages), t.checkMessages},
		{"deletions", len(t.deleted), t.checkDeletions},
		{"removals", len(t.removed), t.checkRemovals},
		{"uploads", len(t.files), t.checkFiles},
		{"pushes", len(t.commits), t.checkCommits},
		{"workflow runs", t.triggers, t.checkEchoes},
		{"approvals", 1, t.checkApproval},
	} {
		r, err := check.run(ctx)
		if err != nil {
			return fmt.Errorf("check %s: %w", check.name, err)
		}
		if check.count == 0 {
			return fmt.Errorf("no %s were acknowledged", check.name)
		}
		table.Add(check.name, check.count, r.AckedLost, r.Duplicated, r.Forbidden)
		total.AckedLost += r.AckedLost
		total.Duplicated += r.Duplicated
		total.Forbidden += r.Forbidden
	}
	var export bytes.Buffer
	if _, err := (&auditlog.Client{HTTP: t.owner.HTTP()}).Export(ctx, &export, 0); err != nil {
		return fmt.Errorf("export the audit log: %w", err)
	}
	_, err := auditlog.Verify(&export, auditlog.VerifyOptions{})
	return err
}

func (t *team) checkMessages(ctx context.Context) (r result, err error) {
	events, err := t.await(ctx, inChannel(chat, nostr.KindChat), 0)
	stored := map[nostr.ID]bool{}
	for _, event := range events {
		stored[event.ID] = true
	}
	for _, id := range t.messages {
		if !stored[id] || t.delivered[id] == 0 {
			r.AckedLost++
		}
		r.Duplicated += max(t.delivered[id]-1, 0)
	}
	return r, err
}

func (t *team) checkDeletions(ctx context.Context) (result, error) {
	events, err := t.await(ctx, inChannel(secrets, nostr.KindChat), 0)
	return result{Forbidden: len(events)}, err
}

func (t *team) checkRemovals(ctx context.Context) (r result, err error) {
	for _, key := range t.removed {
		user := sdk.New(t.config(key))
		events, err := user.Query(ctx, inChannel(history, nostr.KindChat))
		user.Close()
		if err != nil && !errors.Is(err, sdk.ErrDenied) && !errors.Is(err, sdk.ErrNotFound) {
			return r, err
		}
		r.Forbidden += min(len(events), 1)
	}
	return r, nil
}

func (t *team) checkFiles(ctx context.Context) (r result, err error) {
	for _, hash := range t.files {
		body, _, err := t.owner.Download(ctx, hash.String())
		if err == nil {
			_, err = io.Copy(io.Discard, body) // verifies the hash
			err = errors.Join(err, body.Close())
		}
		if err != nil {
			r.AckedLost++
		}
	}
	return r, nil
}

func (t *team) checkCommits(ctx context.Context) (r result, err error) {
	r.AckedLost, err = t.routed().CountMissing(ctx, t.commits)
	return r, err
}

func (t *team) checkEchoes(ctx context.Context) (r result, err error) {
	events, err := t.await(ctx, inChannel(echoes, nostr.KindChat), 2*t.triggers)
	texts := map[string]int{}
	for _, event := range events {
		texts[event.Content]++
	}
	for i := range t.triggers {
		replies := texts["echo "+strconv.Itoa(i+1)]
		r.AckedLost += max(1-replies, 0)
		r.Duplicated += max(replies-1, 0)
	}
	return r, err
}

func (t *team) checkApproval(ctx context.Context) (result, error) {
	grant := &nostr.Event{Kind: nostr.KindGrantApproval, Tags: nostr.Tags{{"h", releases}, {"d", t.approval}}}
	if err := t.publish(ctx, grant); err != nil {
		return result{}, err
	}
	events, err := t.await(ctx, inChannel(releases, nostr.KindChat), 2) // the trigger and the reply
	return result{AckedLost: max(2-len(events), 0), Duplicated: max(len(events)-2, 0)}, err
}
