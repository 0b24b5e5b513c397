// Package buzz implements "apiary import buzz", which copies a community from Buzz's Postgres
// database and S3 bucket. It never writes to either.
package buzz

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer"
)

// sourceFlags locate a Buzz community.
type sourceFlags struct {
	PostgresURL config.Secret `help:"URL of Buzz's database (its DATABASE_URL). Read access is enough." placeholder:"URL"`
	Bucket      string        `help:"Name of Buzz's S3 bucket." placeholder:"NAME"`
	Endpoint    string        `help:"URL of the S3-compatible server." default:"https://s3.amazonaws.com"`
	Region      string        `help:"Region of the bucket. If empty, it is detected."`
	AccessKey   config.Secret `help:"S3 access key ID. If empty, credentials come from the AWS environment variables or the IAM role."`
	SecretKey   config.Secret `help:"S3 secret access key."`
	SourceHost  string        `name:"host" help:"The community's host in Buzz, with any port. The default is HOST." env:"-" placeholder:"HOST"`
	Open        bool          `help:"Declare that Buzz admits non-members, because BUZZ_REQUIRE_RELAY_MEMBERSHIP is off." env:"-"`
	Ignore      []string      `help:"Declare that these unknown tables, columns or values restrict nothing. Use the names in the import's error." env:"-" placeholder:"NAME"`
	Waive       []string      `help:"Import without these restrictions, which Apiary cannot enforce. Use the names in the import's error." env:"-" placeholder:"NAME"`
}

// Import is the "apiary import buzz" command.
type Import struct {
	importer.DestinationFlags `embed:""`

	Buzz  sourceFlags `embed:"" prefix:"buzz." group:"Source"`
	Final bool        `help:"Declare that Buzz has stopped, and start the scheduled workflows and messages." env:"-"`
}

// copier is one run of Import.
type copier struct {
	*Import

	env command.Env
	// tx is a read-only snapshot of Buzz's database, so events and access rules are consistent.
	tx     pgx.Tx
	schema schema
	bucket objstore.Store
	// withheld has the mentions of the files that an earlier run has copied, and that a new link would share.
	withheld map[string][]mention
	// id is the community's UUID in Buzz.
	id string
	// open is true if Buzz admits non-members to the community.
	open bool
	// keys have signed Buzz's state, the current one first.
	keys []nostr.PubKey

	to      *importer.Destination
	records *recordSync
	state   state
	// deleted holds the regular events that Buzz has deleted.
	deleted map[nostr.ID]bool
}

// Run implements command.Command.
func (c *Import) Run(ctx context.Context, env command.Env) (err error) {
	if !c.Buzz.PostgresURL.IsSet() || c.Buzz.Bucket == "" {
		return command.Usagef("--buzz.postgres-url and --buzz.bucket are required")
	}
	if err := postgres.CheckURL(c.Buzz.PostgresURL); err != nil {
		return command.Usagef("--buzz.postgres-url: %w", err)
	}
	im := &copier{Import: c, env: env}
	if im.bucket, err = objstore.NewPatient(objstore.Config{
		Bucket: c.Buzz.Bucket, Endpoint: c.Buzz.Endpoint, Region: c.Buzz.Region,
		AccessKey: c.Buzz.AccessKey, SecretKey: c.Buzz.SecretKey,
	}, ""); err != nil {
		return command.Usagef("--buzz.endpoint: %w", err)
	}
	session := postgres.Session{Name: "apiary-import", Foreign: true, Unlimited: true}
	conn, err := session.Connect(ctx, c.Buzz.PostgresURL.Reveal())
	if err != nil {
		return command.WithCode(command.Unavailable, fmt.Errorf("connect to Buzz's database: %w", err))
	}
	defer func() { _ = conn.Close(ctx) }()
	if im.tx, err = conn.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}); err != nil {
		return fmt.Errorf("read Buzz's database: %w", err)
	}
	if err := im.inspect(ctx); err != nil {
		return err
	}
	return c.OpenOrCreate(ctx, env, im.state.owner, im.open, func(to *importer.Destination) error {
		im.to = to
		return im.run(ctx)
	})
}

// inspect checks the source and reads its state, before anything is written.
func (im *copier) inspect(ctx context.Context) error {
	// The snapshot stays open while files are copied. Without row security, a policy that would hide rows from
	// the role, such as bans, is an error.
	_, err := im.tx.Exec(ctx,
		`SET LOCAL idle_in_transaction_session_timeout = 0; SET LOCAL statement_timeout = 0; SET LOCAL row_security = off`)
	if err != nil {
		return fmt.Errorf("read Buzz's database: %w", err)
	}
	for _, step := range []func(context.Context) error{im.readSchema, im.findCommunity, im.checkSchema} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	for _, err := range im.bucket.List(ctx, im.fileDir()) {
		if err != nil {
			return fmt.Errorf("read Buzz's bucket: %w", err)
		}
		break
	}
	if err := im.readState(ctx); err != nil {
		return err
	}
	return im.checkWaivers()
}

func (im *copier) findCommunity(ctx context.Context) error {
	host := cmp.Or(im.Buzz.SourceHost, im.Host)
	var archived, needsProvider, membersOnly bool
	provider := im.schema.or("communities.requires_nip_fi", "false") + " OR " +
		im.schema.or("communities.nip_fi_allowlist_enabled", "false")
	if im.schema.has("community_nip_fi_issuers") {
		provider += ` OR EXISTS (SELECT FROM community_nip_fi_issuers i WHERE i.community_id = communities.id)`
	}
	err := im.tx.QueryRow(ctx, `
SELECT id::text, coalesce(icon, ''), archived_at IS NOT NULL, `+provider+`,
    `+im.schema.or("communities.require_relay_membership", "false")+`
FROM communities WHERE lower(host) = lower($1) AND deletion_state = 'active'`, host).
		Scan(&im.id, &im.state.icon, &archived, &needsProvider, &membersOnly)
	im.open = im.Buzz.Open && !membersOnly
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return command.Usagef("found no community %s in Buzz; set --buzz.host to its host there, with any port", host)
	case err != nil:
		return fmt.Errorf("find the community in Buzz: %w", err)
	case archived && !im.WidenAccess:
		return command.Usagef("%s is archived in Buzz, so nobody can read it; unarchive it or pass --widen-access", host)
	case needsProvider && im.open:
		return command.Usagef("%s has an identity provider or an allowlist in Buzz, and --buzz.open would admit any "+
			"key; add the people to Buzz's members, and omit that flag", host)
	case needsProvider && !im.WidenAccess:
		return command.Usagef("%s has an identity provider or an allowlist in Buzz, and here a member's key would be "+
			"enough; remove the members whom that refuses, and pass --widen-access", host)
	}
	// Buzz accepts these kinds from no client.
	var key []byte
	err = im.each(ctx, "relay keys", `
SELECT pubkey FROM events WHERE community_id = $1 AND kind IN (13534, 39000)
GROUP BY pubkey ORDER BY max(created_at) DESC, pubkey`, []any{&key}, func() error {
		im.keys = append(im.keys, nostr.PubKey(key))
		return nil
	})
	if err == nil && len(im.keys) == 0 {
		return fmt.Errorf("%s has no channels or member list in Buzz, so there is nothing to import", host)
	}
	return err
}

// each runs a query whose only argument is the community. It scans each row into columns and calls
// visit. what names the rows in errors.
func (im *copier) each(ctx context.Context, what, query string, columns []any, visit func() error) error {
	rows, _ := im.tx.Query(ctx, query, im.id) // rows reports the error
	if _, err := pgx.ForEachRow(rows, columns, visit); err != nil {
		return fmt.Errorf("read Buzz's %s: %w", what, err)
	}
	return nil
}

// run takes access away before it grants any, and grants it before new content arrives. An interrupted
// run therefore never shows an event to a reader who has lost it in Buzz.
func (im *copier) run(ctx context.Context) (err error) {
	if im.records, err = newRecordSync(ctx, im.env, im.to, "buzz:"+im.id, im.keys); err != nil {
		return err
	}
	if err := im.checkReaders(ctx); err != nil {
		return err
	}
	for _, t := range reportOrder {
		im.to.Report.Of(t)
	}
	for _, s := range im.state.skipped {
		im.to.Report.Skip(s.itemType, s.id, s.reason)
	}
	for _, step := range []func(context.Context) error{
		im.revoke, im.eraseDeleted, im.grant, im.copyFiles, im.copyEvents, im.applyEvents, im.copyRepositories,
	} {
		if err := step(ctx); err != nil {
			return fmt.Errorf("%w; repeat the command to resume", err)
		}
	}
	im.advise()
	return nil
}

var reportOrder = []string{"members", "channels", "channel members", "events", "files", "repositories", "workflows"}

// checkReaders fails if the community admits keys that Buzz does not. It checks the existing members
// only until a run has imported one, because people may be invited afterward.
func (im *copier) checkReaders(ctx context.Context) error {
	if im.WidenAccess || im.open && im.to.Access != "public" {
		return nil
	}
	if im.to.Access == "open" && !im.Buzz.Open {
		return command.Usagef("%s is open, so anybody could read Buzz's open channels; pass --buzz.open if Buzz admits "+
			"non-members too, or else restrict it with \"apiary community set\" or pass --widen-access", im.Host)
	}
	if err := im.to.RequireClosed(); err != nil {
		return err
	}
	for key := range im.records.imported {
		if key.recordType == memberRecord {
			return nil
		}
	}
	members, err := im.to.Members(ctx)
	if i := slices.IndexFunc(members, func(key nostr.PubKey) bool { return !im.state.admits(key, false) }); i >= 0 {
		return command.Usagef("%s is a member of %s but has no access in Buzz; remove the key, import into a new "+
			"community, or pass --widen-access", members[i], im.Host)
	}
	return err
}

func (im *copier) revoke(ctx context.Context) error {
	// Memberships go first, so that no removal makes the relay appoint a channel's successor.
	if err := im.records.remove(ctx, im.state.records, channelRecord, channelMemberRecord, memberRecord,
		inviteRecord, repositoryRecord); err != nil {
		return err
	}
	return im.records.put(ctx, im.state.records, agentRecord, banRecord, timeoutRecord)
}

func (im *copier) grant(ctx context.Context) error {
	if err := im.records.remove(ctx, im.state.records, banRecord, timeoutRecord, hiddenRecord, archivedRecord,
		iconRecord, defaultRecord); err != nil {
		return err
	}
	// A channel that has turned private does so before new members join the community.
	return im.records.put(ctx, im.state.records, channelRecord, memberRecord, channelMemberRecord, inviteRecord,
		hiddenRecord, archivedRecord, iconRecord, defaultRecord)
}

// applyEvents applies the records that need a stored event.
func (im *copier) applyEvents(ctx context.Context) error {
	complete := []importerv1.RecordType{workflowRecord, pinRecord}
	if im.Final { // other runs have no records of scheduled messages, and must not cancel those of an earlier run
		complete = append(complete, scheduledRecord)
	}
	if err := im.records.remove(ctx, im.state.records, complete...); err != nil {
		return err
	}
	return im.records.put(ctx, im.state.records, complete...)
}

// advise tells the operator what is left to do.
func (im *copier) advise() {
	report := im.to.Report
	if im.to.Community != 0 && im.to.RelayKey != im.keys[0] {
		report.Notef("This relay does not use Buzz's key, so Buzz's clients will show old workflow messages as the " +
			"relay's. To adopt it, rotate --ingest.relay-key to BUZZ_RELAY_PRIVATE_KEY.")
	}
	if im.Buzz.SourceHost != "" && im.Buzz.SourceHost != im.Host {
		report.Notef("Messages link to files at %s. Keep that host as an alias with \"apiary community alias\".",
			im.Buzz.SourceHost)
	}
	if im.state.callsWebhooks {
		report.Notef("Some workflows call webhooks, which a moderator must allow for the community.")
	}
	if !im.Final {
		report.Notef("After stopping Buzz, repeat the command with --final. Scheduled workflows and messages that wait "+
			"until then: %d.", im.state.paused)
	}
	if im.Buzz.Open && !im.open {
		report.Notef("Buzz admits only members to this community, so --buzz.open does not apply to it.")
	}
	for _, w := range waivers {
		if names := im.state.unenforced[w]; len(names) > 0 {
			report.Notef("Waived %s: %s.", w.name, w.describe(names))
		}
	}
	for _, note := range slices.Sorted(maps.Keys(im.state.narrowed)) {
		report.Notef("%s: %s.", note, strings.Join(im.state.narrowed[note], ", "))
	}
	if n := len(im.state.erased); n > 0 {
		report.Notef("Users whom Buzz has deleted: %d. They are banned, and their events are left out. What an earlier "+
			"run imported stays if Buzz has purged it since; import into a new community to be rid of it.", n)
	}
	report.Notef("Not imported: the audit and moderation logs, closed reports, workflow runs, pending approvals, " +
		"API tokens, join policy acceptances, and any artifacts, maintainer grants, Git grants, reviews and checks, " +
		"server-side read positions, followed threads, and deletion requests that Buzz has not begun.")
	if len(im.state.unknown) > 0 {
		report.Notef("Left behind, because this release does not know them: %s.", strings.Join(im.state.unknown, ", "))
	}
}
