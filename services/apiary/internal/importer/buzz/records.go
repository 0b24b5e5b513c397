package buzz

import (
	"bytes"
	"context"
	"crypto/sha256"
	"maps"
	"path"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer"
	"github.com/apiary-relay/apiary/services/apiary/internal/progress"
)

const (
	// batchItems is the limit of the ApplyRecords and EraseEvents RPCs.
	batchItems = 500
	// batchBytes limits one request. Its last record can exceed it.
	batchBytes = 1 << 20
)

type record = importerv1.Record

const (
	agentRecord         = importerv1.RecordType_RECORD_TYPE_AGENT
	banRecord           = importerv1.RecordType_RECORD_TYPE_BAN
	timeoutRecord       = importerv1.RecordType_RECORD_TYPE_TIMEOUT
	memberRecord        = importerv1.RecordType_RECORD_TYPE_MEMBER
	channelRecord       = importerv1.RecordType_RECORD_TYPE_CHANNEL
	channelMemberRecord = importerv1.RecordType_RECORD_TYPE_CHANNEL_MEMBER
	hiddenRecord        = importerv1.RecordType_RECORD_TYPE_HIDDEN_DM
	inviteRecord        = importerv1.RecordType_RECORD_TYPE_INVITE
	archivedRecord      = importerv1.RecordType_RECORD_TYPE_ARCHIVED_IDENTITY
	iconRecord          = importerv1.RecordType_RECORD_TYPE_ICON
	workflowRecord      = importerv1.RecordType_RECORD_TYPE_WORKFLOW
	repositoryRecord    = importerv1.RecordType_RECORD_TYPE_REPOSITORY
	refsRecord          = importerv1.RecordType_RECORD_TYPE_REFS
	fileRecord          = importerv1.RecordType_RECORD_TYPE_FILE
	pinRecord           = importerv1.RecordType_RECORD_TYPE_PIN
	defaultRecord       = importerv1.RecordType_RECORD_TYPE_DEFAULT_CHANNEL
	scheduledRecord     = importerv1.RecordType_RECORD_TYPE_SCHEDULED_MESSAGE
)

// typeNames are the report's names for the types of record.
var typeNames = map[importerv1.RecordType]string{
	agentRecord: "agents", banRecord: "bans", timeoutRecord: "timeouts", memberRecord: "members",
	channelRecord: "channels", channelMemberRecord: "channel members", hiddenRecord: "hidden DMs",
	inviteRecord: "invites", archivedRecord: "archived identities", iconRecord: "icons", workflowRecord: "workflows",
	repositoryRecord: "repositories", refsRecord: "repository contents", fileRecord: "files", pinRecord: "pins",
	defaultRecord: "default channels", scheduledRecord: "scheduled messages",
}

// recordKey identifies a record.
type recordKey struct {
	recordType  importerv1.RecordType
	channel, id string
}

func keyOf(r *record) recordKey { return recordKey{r.GetType(), r.GetChannel(), r.GetId()} }

// seal sets r's digest from its other fields, and returns r.
func seal(r *record) *record {
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(r) // fails only for text that Postgres cannot hold
	sum := sha256.Sum256(encoded)
	r.Digest = sum[:16]
	return r
}

// recordSync sends the differences between Buzz's state and what earlier runs imported.
type recordSync struct {
	env    command.Env
	to     *importer.Destination
	client importerv1.StateServiceClient
	source *importerv1.Source
	// imported holds the digests that the relay has stored.
	imported map[recordKey][]byte
}

func newRecordSync(
	ctx context.Context, env command.Env, to *importer.Destination, name string, keys []nostr.PubKey,
) (*recordSync, error) {
	s := &recordSync{
		env: env, to: to, client: importerv1.NewStateServiceClient(to.Ingest), imported: map[recordKey][]byte{},
		source: &importerv1.Source{Community: int64(to.Community), Name: name},
	}
	for _, key := range keys {
		s.source.Keys = append(s.source.Keys, key[:])
	}
	req := &importerv1.ListRecordsRequest{Source: s.source}
	for {
		page, err := importer.Call(ctx, "list earlier imports", s.client.ListRecords, req)
		if err != nil || len(page.GetRecords()) == 0 {
			return s, err
		}
		for _, req.After = range page.GetRecords() {
			s.imported[keyOf(req.GetAfter())] = req.GetAfter().GetDigest()
		}
	}
}

// isCurrent reports whether this version of r has been imported.
func (s *recordSync) isCurrent(r *record) bool {
	return bytes.Equal(s.imported[keyOf(r)], r.GetDigest())
}

// put applies the new and changed records of the given types, in that order.
func (s *recordSync) put(ctx context.Context, all []*record, types ...importerv1.RecordType) error {
	var changes []*record
	for _, t := range types {
		for _, r := range all {
			switch {
			case r.GetType() != t:
			case s.isCurrent(r):
				s.to.Report.Of(typeNames[t]).Unchanged++
			default:
				changes = append(changes, r)
			}
		}
	}
	return s.apply(ctx, changes)
}

// remove removes the imported records of the given types that are not among all, in that order.
func (s *recordSync) remove(ctx context.Context, all []*record, types ...importerv1.RecordType) error {
	gone := maps.Clone(s.imported)
	for _, r := range all {
		delete(gone, keyOf(r))
	}
	var changes []*record
	for _, t := range types {
		for key := range gone {
			if key.recordType == t {
				changes = append(changes, &record{Type: t, Channel: key.channel, Id: key.id})
			}
		}
	}
	return s.apply(ctx, changes)
}

// apply sends changes and counts them in the report.
func (s *recordSync) apply(ctx context.Context, changes []*record) error {
	bar := progress.Count(s.env.Progress(), "applying", "changes", int64(len(changes)))
	defer func() { _ = bar.Close() }()
	return s.send(ctx, changes, func(r *record, rejection string) {
		_ = bar.Add(1)
		name := typeNames[r.GetType()]
		switch {
		case rejection != "":
			s.to.Report.Skip(name, path.Join(r.GetChannel(), r.GetId()), rejection)
		case len(r.GetDigest()) == 0:
			s.to.Report.Of(name).Removed++
		default:
			s.to.Report.Of(name).Imported++
		}
	})
}

// remember stores records that only note progress.
func (s *recordSync) remember(ctx context.Context, records ...*record) error {
	return s.send(ctx, records, func(*record, string) {})
}

// send passes each change and its result to done. A dry run assumes success.
func (s *recordSync) send(ctx context.Context, changes []*record, done func(r *record, rejection string)) error {
	for len(changes) > 0 {
		n := 0
		for size := 0; n < min(len(changes), batchItems) && size < batchBytes; n++ {
			size += proto.Size(changes[n])
		}
		rejections := make([]string, n)
		if !s.to.DryRun {
			resp, err := importer.Call(ctx, "import "+typeNames[changes[0].GetType()], s.client.ApplyRecords,
				&importerv1.ApplyRecordsRequest{Source: s.source, Records: changes[:n]})
			if err != nil {
				return err
			}
			for i, result := range resp.GetResults() {
				rejections[i] = result.GetRejection()
			}
		}
		for i, r := range changes[:n] {
			if rejections[i] == "" && len(r.GetDigest()) > 0 {
				s.imported[keyOf(r)] = r.GetDigest()
			}
			done(r, rejections[i])
		}
		changes = changes[n:]
	}
	return nil
}

// erase erases stored events and returns their number.
func (s *recordSync) erase(ctx context.Context, ids [][]byte) (erased int64, err error) {
	if s.to.DryRun {
		return int64(len(ids)), nil
	}
	for batch := range slices.Chunk(ids, batchItems) {
		resp, err := importer.Call(ctx, "erase deleted events", s.client.EraseEvents,
			&importerv1.EraseEventsRequest{Source: s.source, Ids: batch})
		if err != nil {
			return erased, err
		}
		erased += resp.GetErased()
	}
	return erased, nil
}
