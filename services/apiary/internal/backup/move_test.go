package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
)

func newMove(source, target testRelay, at map[Stage]func()) *Move {
	m := &Move{Source: source.Relay, Target: target.Relay, Host: "one.example", Reroute: context.Context.Err}
	m.OnStage = func(s Stage) {
		if do := at[s]; do != nil {
			do()
		}
	}
	return m
}

// interrupt runs a move until it reaches a stage.
func interrupt(t *testing.T, source, target testRelay, stage Stage) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	require.Error(t, newMove(source, target, map[Stage]func(){stage: cancel}).Run(ctx))
}

// writable reports whether the relay has one.example and would let ingest write to it.
func (r testRelay) writable() bool {
	r.t.Helper()
	tag, err := r.DB.Exec(r.t.Context(), `
UPDATE commitlog.heads SET version = version WHERE community_id = (SELECT c.id FROM ingest.communities c
    JOIN ingest.community_hosts h ON h.community_id = c.id WHERE host = 'one.example' AND archived_at IS NULL)`)
	if postgres.IsFenced(err) {
		return false
	}
	require.NoError(r.t, err)
	return tag.RowsAffected() == 1
}

// digests summarizes the rows of one.example in every table that a move leaves as it is.
func (r testRelay) digests() map[string]digest {
	r.t.Helper()
	ctx := r.t.Context()
	c := Community{ID: tenant.ID(r.number(`community_id FROM ingest.community_hosts WHERE host = 'one.example'`))}
	all := map[string]digest{}
	require.NoError(r.t, r.inTx(ctx, pgx.TxOptions{}, func(tx pgx.Tx) error {
		for _, t := range tables {
			if t.Name == auditRecords || t.Name == "commitlog.cursors" {
				continue
			}
			t.Session = nil
			columns, err := t.columns(ctx, tx)
			require.NoError(r.t, err)
			var d digest
			require.NoError(r.t, t.dump(ctx, tx, c, columns, &d))
			all[t.Name] = d
		}
		return nil
	}))
	return all
}

func (r testRelay) mismatches() (list []Mismatch) {
	r.t.Helper()
	_, err := r.CompareObjects(r.t.Context(), func(m Mismatch) error {
		list = append(list, m)
		return nil
	})
	require.NoError(r.t, err)
	return list
}

func (r testRelay) put(key, content string) {
	r.t.Helper()
	require.NoError(r.t, r.Objects.Put(r.t.Context(), key, strings.NewReader(content), int64(len(content))))
}

func TestMove_CopiesWhatChangesMeanwhile(t *testing.T) {
	source := newSource(t)
	target := newRelay(t, pgtest.Empty(t))
	source.exec(`
INSERT INTO ingest.community_members SELECT 1, sha256(n::text::bytea), 'member' FROM generate_series(1, 3) n;
INSERT INTO ingest.channels (community_id, h, created_by) VALUES (1, 'reused', sha256('')), (1, 'kept', sha256(''));
INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
SELECT 1, id, sha256('1'), 'owner' FROM ingest.channels;
INSERT INTO workflow.notification_settings VALUES (1, 'public', 'private');
INSERT INTO ingest.leases VALUES (1, sha256('1'), 'infinity');
INSERT INTO audit.logs VALUES (1, sha256(''))`)
	var want map[string]digest
	require.NoError(t, newMove(source, target, map[Stage]func(){
		Verifying: func() {
			source.put("blobs/1/b/file", "new")
			source.exec(`
UPDATE ingest.communities SET name = 'renamed' WHERE id = 1;
INSERT INTO ingest.community_hosts VALUES ('alias.example', 1, false);
DELETE FROM ingest.community_members WHERE pubkey = sha256('2');
INSERT INTO ingest.community_members VALUES (1, sha256('4'), 'guest');
UPDATE ingest.community_members SET role = 'admin' WHERE pubkey = sha256('3');
DELETE FROM ingest.channels WHERE h = 'reused';
INSERT INTO ingest.channels (community_id, h, created_by) VALUES (1, 'reused', sha256('other'));
UPDATE ingest.channels SET visibility = 'private' WHERE h = 'kept';
DELETE FROM workflow.notification_settings;
DELETE FROM ingest.events WHERE seq = 3;
DELETE FROM media.blobs;
INSERT INTO media.blobs VALUES (1, sha256('new'), 'blobs/1/b/file', 3, 3, '', '')`)
		},
		CatchingUp: func() { source.exec(`UPDATE ingest.events SET expires_at = 1 WHERE seq = 4`) },
		Freezing: func() {
			require.False(t, source.writable())
			_, err := source.DB.Exec(t.Context(), `DELETE FROM media.blobs`)
			require.True(t, postgres.IsFenced(err), err)
			source.exec(`UPDATE commitlog.heads SET version = 1 WHERE community_id = 2`)
			want = source.digests()
		},
		Arrived: func() { require.Equal(t, want, target.digests()) },
	}).Run(t.Context()))

	require.True(t, target.writable())
	require.False(t, source.writable())
	for query, want := range map[string]int{
		`count(*) FROM ingest.event_tags`:                              2 * 24,
		`count(*) FROM ingest.community_hosts`:                         2,
		`count(*) FROM media.garbage WHERE object_key LIKE '%/a/file'`: 1,
	} {
		require.Equal(t, want, target.number(query), query)
	}
	require.Empty(t, target.mismatches())
	require.ErrorContains(t, source.backupTo(&strings.Builder{}, "one.example"), "no community")
}

func TestMove_HandsOverOnlyASoundCopy(t *testing.T) {
	source := newSource(t)
	target := newRelay(t, pgtest.Empty(t))
	require.ErrorContains(t, newMove(source, target, nil).Abandon(t.Context()), "is not being moved")
	require.ErrorContains(t, newMove(target, source, nil).Run(t.Context()), "the source has no community")
	target.exec(`
CREATE FUNCTION public.lose_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE TRIGGER lose_row BEFORE INSERT ON ingest.community_members FOR EACH ROW EXECUTE FUNCTION public.lose_row()`)
	for _, tt := range []struct{ want, fault string }{
		{"restarted or failed over", `VACUUM FULL public.apiary_migrations`}, // changes commitlog.history()
		{"0 rows instead of 1", `INSERT INTO ingest.community_members VALUES (1, sha256(''), 'member')`},
		{"head does not match", `UPDATE commitlog.cursors SET seq = 26`},
		{"the move was abandoned", `DELETE FROM commitlog.departures`},
	} {
		move := newMove(source, target, map[Stage]func(){CatchingUp: func() { source.exec(tt.fault) }})
		require.ErrorContains(t, move.Run(t.Context()), tt.want)
		require.True(t, source.writable(), tt.want)
		require.False(t, target.writable(), tt.want)
		source.exec(`DELETE FROM ingest.community_members; UPDATE commitlog.cursors SET seq = 0`)
	}
	require.NoError(t, newMove(source, target, nil).Run(t.Context()))
	require.True(t, target.writable())

	const version = `acl_version FROM ingest.communities WHERE id = 1`
	archived := source.number(version)
	require.NoError(t, newMove(source, target, nil).Run(t.Context()))
	require.Equal(t, archived, source.number(version), "a finished move must not archive the source again")
}

func TestMove_NeverLeavesTwoWritableCopies(t *testing.T) {
	prereq.Release(t, "copies a community 14 times")
	third := newRelay(t, pgtest.Empty(t))
	for _, stage := range []Stage{Copying, Verifying, CatchingUp, Freezing, Sealed, Arrived, Archiving} {
		t.Run(string(stage), func(t *testing.T) {
			source := newSource(t)
			target := newRelay(t, pgtest.Empty(t))
			interrupt(t, source, target, stage)
			tookOver := stage == Arrived || stage == Archiving
			require.Equal(t, tookOver, target.writable())
			require.Empty(t, target.mismatches())
			if tookOver || stage == Sealed {
				require.False(t, source.writable())
			}
			elsewhere := newMove(source, third, nil)
			require.ErrorContains(t, elsewhere.Run(t.Context()), "another target")
			require.ErrorContains(t, elsewhere.Abandon(t.Context()), "another target")

			err := newMove(source, target, nil).Abandon(t.Context())
			if tookOver {
				require.ErrorContains(t, err, "has taken over")
			} else {
				require.NoError(t, err)
				target.deleteAllWaiting()
				target.requireEmpty()
				require.Eventually(t, source.writable, time.Minute, 10*time.Millisecond)
				interrupt(t, source, target, stage)
			}

			require.NoError(t, newMove(source, target, nil).Run(t.Context()))
			require.True(t, target.writable())
			require.False(t, source.writable())
			require.Equal(t, 25, target.number(`count(*) FROM ingest.events`))
			require.Equal(t, 50, target.number(`count(*) FROM ingest.event_tags`))
			require.Empty(t, target.mismatches())
		})
	}
}

func TestMove_KeepsSourceReadOnlyUntilRerouted(t *testing.T) {
	prereq.Release(t, "migrates a second database")
	source := newSource(t)
	move := newMove(source, newRelay(t, pgtest.Empty(t)), nil)
	move.Reroute = func(context.Context) error { return errors.New("no route") }
	require.ErrorContains(t, move.Run(t.Context()), "no route")
	require.False(t, source.writable())
	require.Zero(t, source.number(`count(archived_at) FROM ingest.communities`))
}

// addPeople gives one.example a provider, a person who has signed in, a group and a push device.
func (r testRelay) addPeople() {
	r.t.Helper()
	r.exec(`
INSERT INTO ingest.community_members VALUES (1, sha256('ann'), 'member');
INSERT INTO ingest.identity_providers (community_id, issuer, client_id, client_secret, required, exempt_key)
VALUES (1, 'issuer', 'client', 'key1 client secret', true, sha256(''));
INSERT INTO ingest.people (community_id, issuer, subject, pubkey, escrowed_key, refresh_token, renew_at, user_name)
VALUES (1, 'issuer', 'ann', sha256('ann'), 'key1 key', 'key1 token', now(), 'ann');
INSERT INTO ingest.leases VALUES (1, sha256('ann'), now() + interval '1 day');
INSERT INTO ingest.groups VALUES (1, 'ops', 'Ops', 'scim');
INSERT INTO ingest.scim_members SELECT 1, 'ops', id FROM ingest.people;
INSERT INTO ingest.group_members VALUES (1, 'ops', sha256('ann'));
INSERT INTO ingest.channels (community_id, h, created_by) VALUES (1, 'linked', sha256(''));
INSERT INTO ingest.group_channels SELECT 1, id, 'ops', sha256('') FROM ingest.channels;
INSERT INTO ingest.group_grants SELECT 1, id, sha256('ann') FROM ingest.channels;
INSERT INTO ingest.archived_identities (community_id, pubkey, replaced_by) VALUES (1, sha256('old'), sha256('ann'));
INSERT INTO workflow.notification_settings VALUES (1, 'public', 'private');
INSERT INTO workflow.subscribers VALUES (1, sha256('ann'), 'https://one.example');
INSERT INTO workflow.devices VALUES (1, 'phone', sha256('ann'), 'Phone', 'https://push.example', 'key', 'auth');
INSERT INTO workflow.email_addresses VALUES (1, sha256('ann'), 'ann@example.com', 'token')`)
}

func TestMove_KeepsSessionsGroupsAndDevices(t *testing.T) {
	prereq.Release(t, "migrates a second database")
	source := newSource(t)
	source.addPeople()
	source.exec(`INSERT INTO audit.logs VALUES (1, sha256(''))`)
	target := newRelay(t, pgtest.Empty(t))
	var warnings strings.Builder
	target.Warnf = func(format string, args ...any) { fmt.Fprintf(&warnings, format, args...) }
	var want map[string]digest
	require.NoError(t, newMove(source, target, map[Stage]func(){
		CatchingUp: func() {
			source.exec(`
UPDATE ingest.people SET refresh_token = 'key1 next token';
UPDATE ingest.leases SET until = until + interval '1 hour';
UPDATE workflow.devices SET id = 'laptop';
DELETE FROM ingest.group_channels`)
		},
		Freezing: func() { want = source.digests() },
	}).Run(t.Context()))
	require.Equal(t, want, target.digests())
	require.Contains(t, warnings.String(), "escrow secret")

	// A restore keeps the escrowed key, which is bound to the UUID, but ends the session.
	restored := newRelay(t, pgtest.Empty(t))
	require.NoError(t, restored.restore(target.backup("")))
	restored.exec(`UPDATE ingest.communities SET hold_changed_at = DEFAULT`) // a restore restarts the trash's period
	got := restored.digests()
	changed := []string{"ingest.people", "ingest.leases", journalTable} // a restore records itself in the journal
	for name := range want {
		require.Equal(t, slices.Contains(changed, name), got[name] != want[name], name)
	}
	require.Equal(t, 1, restored.number(`count(escrowed_key) FROM ingest.people WHERE refresh_token IS NULL`))
	require.Equal(t, 1, restored.number(`count(*) FROM ingest.leases WHERE until = '-infinity'`))
}

// A move copies columns as they are, so it would lose what a migration has moved, such as the settings.
func TestMove_RefusesOtherSchemaAndKeepsSettings(t *testing.T) {
	prereq.Release(t, "migrates a second database")
	source := newSource(t)
	source.exec(`
UPDATE ingest.communities SET downloads = 'members', hide_notification_text = true, max_retention_days = 90`)
	target := newRelay(t, pgtest.Empty(t))
	for side, r := range map[string]testRelay{"source": source, "target": target} {
		r.exec(`UPDATE public.apiary_migrations SET version_id = -version_id WHERE version_id > $1`,
			schema.BaselineVersion)
		require.ErrorContains(t, newMove(source, target, nil).Run(t.Context()), side+": the database has schema version")
		require.True(t, source.writable())
		r.exec(`UPDATE public.apiary_migrations SET version_id = abs(version_id)`)
	}
	require.NoError(t, newMove(source, target, nil).Run(t.Context()))
	require.Equal(t, 1, target.number(`count(*) FROM ingest.communities
WHERE downloads = 'members' AND hide_notification_text AND max_retention_days = 90`))
}

func TestMove_RefusesATargetWhoseClockIsAhead(t *testing.T) {
	prereq.Release(t, "migrates a second database")
	source := newSource(t)
	target := newRelay(t, pgtest.Empty(t))
	// Both databases share a server, so the target gets a clock of its own.
	target.exec(`CREATE OR REPLACE FUNCTION public.confirmed_now() RETURNS timestamptz LANGUAGE sql STABLE
AS $$ SELECT now() + interval '400 days' $$`)
	require.ErrorContains(t, newMove(source, target, nil).Run(t.Context()), "the target's clock shows")
	require.True(t, source.writable())
}

func TestCompareObjects_FindsOrphanedAndMissing(t *testing.T) {
	r := newSource(t)
	r.put("blobs/1/uploading", "x")
	r.put("blobs/1/uploading.thumb.jpg", "x")
	r.exec(`INSERT INTO media.garbage VALUES ('blobs/1/uploading', now())`)
	require.Empty(t, r.mismatches())

	r.put("blobs/7/lost", "x")
	require.NoError(t, r.Objects.Delete(t.Context(), "blobs/1/a/file"))
	want := []Mismatch{{Key: "blobs/1/a/file", Missing: true, Host: "one.example"}, {Key: "blobs/7/lost"}}
	require.Equal(t, want, r.mismatches())
}

func TestRestore_AddsCopyBesideOriginal(t *testing.T) {
	r := newSource(t)
	r.exec(`
INSERT INTO workflow.definitions (key, community_id, id, channel_id, owner, version, trigger_type)
VALUES (gen_random_uuid(), 1, gen_random_uuid(), 1, '', '', 'schedule')`)
	r.addPeople()
	data := r.backup("one.example")
	r.exec(`DELETE FROM ingest.events`)
	require.NoError(t, r.restore(data, func(a *Archive) {
		a.Communities[0].Hosts = []string{"copy.example"}
		a.Beside()
	}))
	require.Equal(t, 25, r.number(`count(*) FROM ingest.events JOIN ingest.community_hosts USING (community_id)
WHERE host = 'copy.example'`))
	require.Equal(t, 1, r.number(`count(*) FROM ingest.communities c JOIN ingest.community_hosts ON community_id = c.id
WHERE host = 'copy.example' AND archived_at IS NOT NULL`))
	require.Equal(t, 2, r.number(`count(*) FROM media.blobs`))
	require.Equal(t, 1, r.number(`count(*) FROM workflow.definitions`))
	// Nothing could decrypt these under the copy's UUID, so they would block a rotation of the escrow secret.
	require.Equal(t, 1, r.number(`count(*) FROM ingest.identity_providers`))
	require.Equal(t, 1, r.number(`count(*) FROM ingest.people`))
	require.Equal(t, 2, r.number(`count(*) FROM ingest.leases`), "the copy must not admit people who are signed out")
}

func TestRestore_WarnsOfEscrowSecretsThatTheArchiveLacks(t *testing.T) {
	prereq.Slow(t)
	source := newSource(t)
	source.addPeople()
	target := newRelay(t, pgtest.Empty(t))
	var warnings strings.Builder
	target.Warnf = func(format string, args ...any) { fmt.Fprintf(&warnings, format, args...) }
	require.NoError(t, target.restore(source.backup(""), func(a *Archive) { a.Keys = nil }))
	require.Contains(t, warnings.String(), "get them from the original relay")
}
