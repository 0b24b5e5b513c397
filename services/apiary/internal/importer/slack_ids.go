package importer

import (
	"context"
	"path/filepath"
	"slices"

	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer/slack"
)

// idsPerCall is the limit of the ImportSlackIDs RPC.
const idsPerCall = 100

// recordIDs makes Slack's IDs work in the community, and returns those that it has recorded. source may be nil.
func (r *run) recordIDs(ctx context.Context, ids []slack.ID, source []byte) (recorded []slack.ID, err error) {
	for batch := range slices.Chunk(ids, idsPerCall) {
		req := &ingestv1.ImportSlackIDsRequest{Community: int64(r.to.Community), SourceKey: source}
		for _, id := range batch {
			item := &ingestv1.SlackID{Id: id.Slack, Channel: id.Channel}
			if id.Channel == "" {
				item.Author = id.Author[:]
			}
			req.Ids = append(req.Ids, item)
		}
		resp, err := Call(ctx, "record Slack's IDs", ingestv1.NewImportServiceClient(r.to.Ingest).ImportSlackIDs, req)
		if err != nil {
			return nil, err
		}
		for i, ok := range resp.GetRecorded() {
			if ok {
				recorded = append(recorded, batch[i])
			}
		}
	}
	return recorded, nil
}

// addIDsWithoutSeed does all that is possible once the seed has been deleted: it finds the IDs in the imported events.
// It fails with cause, a slack.ErrOtherSeed, if the export has newer messages.
func (r *run) addIDsWithoutSeed(ctx context.Context, cause error) error {
	refusal := command.Usagef("%v; set --work-dir to the directory with the first run's %s, or use a new community",
		cause, filepath.Base(r.seedPath()))
	if r.flags.DryRun {
		return refusal
	}
	users, err := r.Export.FindUserIDs(r.scan(ctx))
	if err != nil {
		return err
	}
	if users, err = r.recordIDs(ctx, users, nil); err != nil {
		return err
	}
	channels, err := r.Export.FindChannelIDs(r.scan(ctx), users)
	if err != nil {
		return err
	}
	if channels, err = r.recordIDs(ctx, channels, nil); err != nil {
		return err
	}
	r.to.Report.Of("ids").Imported = int64(len(users) + len(channels))
	r.env.Notef("without the first run's %s, only Slack's IDs were added: those of %d users, and of the %d channels "+
		"that have imported messages", filepath.Base(r.seedPath()), len(users), len(channels))
	hasNewer := r.Export.Newest > r.Covered.Until && r.flags.Export != sameExport
	if len(users) == 0 || r.flags.Backfill || hasNewer {
		return refusal
	}
	return nil
}
