package importer

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/progress"
)

// recordsPerCall keeps a call short, because ingest commits most records one by one.
const recordsPerCall = 100

// apply sends records of channels, or records of users, and returns a result for each. Ingest remembers
// them, so that no later import brings back a member or a channel that was removed here.
func (im *importer) apply(
	ctx context.Context, action string, records ...*importerv1.Record,
) (results []*importerv1.RecordResult, err error) {
	client := importerv1.NewStateServiceClient(im.to.conn)
	for batch := range slices.Chunk(records, recordsPerCall) {
		// A user is the same in every source, but two sources can use one channel ID.
		source := &importerv1.Source{Community: int64(im.to.id), Name: "events"}
		if batch[0].GetType() == importerv1.RecordType_RECORD_TYPE_CHANNEL {
			source.Name = im.state.keys[0].String()
		}
		source.Keys = nostr.ByteSlices(im.state.keys)
		resp, err := Call(ctx, action, client.ApplyRecords, &importerv1.ApplyRecordsRequest{Source: source, Records: batch})
		if err != nil {
			return results, err
		}
		for i, result := range resp.GetResults() {
			im.noteRejection(batch[i], result.GetRejection())
		}
		results = append(results, resp.GetResults()...)
	}
	return results, nil
}

func (im *importer) noteRejection(r *importerv1.Record, rejection string) {
	switch {
	case rejection == "":
	case r.GetType() != importerv1.RecordType_RECORD_TYPE_CHANNEL:
		im.env.Notef("user %s: %s", r.GetId(), rejection)
	case im.channelRefused != nil:
		im.channelRefused(r.GetChannel(), rejection)
	default:
		im.env.Notef("channel %s: %s", r.GetChannel(), rejection)
	}
}

// importChannels creates the missing channels and returns the keys of all that were not rejected.
func (im *importer) importChannels(ctx context.Context) (allowed []int64, err error) {
	var names []string
	for at := range im.state.newest {
		if at.kind == nostr.KindChannelMetadata && (!im.fromFile || !im.state.dump.isDeleted(at.d)) {
			names = append(names, at.d)
		}
	}
	if im.dryRun {
		im.Result.Channels = int64(len(names))
		return nil, nil
	}
	slices.Sort(names)
	bar := progress.Count(im.env.Progress(), "creating channels", "channels", int64(len(names)))
	defer func() { _ = bar.Close() }()
	for _, h := range names {
		channel, err := im.channelRecord(h)
		if err != nil {
			return nil, err
		}
		results, err := im.apply(ctx, "import channel", channel) // alone, because its member list can be large
		if err != nil {
			return nil, err
		}
		if results[0].GetRejection() == "" {
			allowed = append(allowed, results[0].GetChannel())
		}
		if results[0].GetCreated() {
			im.Result.Channels++
		}
		_ = bar.Add(1)
	}
	return allowed, nil
}

// channelRecord returns the newest state of channel h in the input.
func (im *importer) channelRecord(h string) (*importerv1.Record, error) {
	id := im.state.newest[coordinate{nostr.KindChannelMetadata, h}].id
	r := &importerv1.Record{Type: importerv1.RecordType_RECORD_TYPE_CHANNEL, Channel: h, Digest: id[:], CreateOnly: true}
	for _, k := range channelKinds {
		v, ok := im.state.newest[coordinate{k, h}]
		if !ok {
			continue
		}
		raw, err := im.spool.read(v.record)
		if err != nil {
			return nil, err
		}
		if k == nostr.KindChannelMetadata && im.isBuzzDump() {
			raw = withoutClosed(raw)
		}
		r.Events = append(r.Events, raw)
	}
	return r, nil
}

// importMembers adds the source's members. Owners become admins.
func (im *importer) importMembers(ctx context.Context) error {
	if im.dryRun {
		im.Result.Members = int64(im.state.members.Tags.Count("member"))
		return nil
	}
	var records []*importerv1.Record
	for t := range im.state.members.Tags.All("member") {
		role := "member"
		switch {
		case slices.Contains(t, "owner"), slices.Contains(t, "admin"):
			role = "admin"
		case slices.Contains(t, "guest"):
			role = "guest"
		}
		records = append(records, &importerv1.Record{
			Type: importerv1.RecordType_RECORD_TYPE_MEMBER, Id: t.Value(), Role: role, Digest: []byte(role), CreateOnly: true,
		})
	}
	results, err := im.apply(ctx, "import members", records...)
	for _, result := range results {
		if result.GetCreated() {
			im.Result.Members++
		}
	}
	return err
}

// importRestrictions deletes the channels that an earlier import created and the source has deleted
// since, and imposes the source's bans and timeouts. It runs last, because a ban would reject its
// target's history. The lists of members already omit banned users.
func (im *importer) importRestrictions(ctx context.Context) error {
	if im.dryRun {
		return nil
	}
	if im.Members {
		if _, err := im.apply(ctx, "import bans", im.state.sanctions()...); err != nil {
			return err
		}
	}
	var deleted []*importerv1.Record
	for h := range im.state.dump.channelDeleted {
		if im.fromFile && im.state.dump.isDeleted(h) {
			deleted = append(deleted, &importerv1.Record{Type: importerv1.RecordType_RECORD_TYPE_CHANNEL, Channel: h})
		}
	}
	_, err := im.apply(ctx, "import deleted channels", deleted...)
	return err
}
