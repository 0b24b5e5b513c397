package access_test

import (
	"cmp"
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// probe compares one rule in SQL with the model, for every subject and object in a community.
type probe struct {
	// name is an identifier of package access, or the qualified name of a view or a function.
	name string
	// fragment is the SQL from package access, if any. It replaces {} in query.
	fragment string
	// query selects a subject, an object and the rule's value in community $1.
	query string
	// want returns the expected value, or nil for NULL.
	want func(c *community, subject, object string) any
}

// objects is a relation with a community_id column, and the expression that names its rows.
type objects struct{ alias, relation, name string }

var (
	nothing         = objects{"o", `(SELECT mc.id AS community_id)`, `''`}
	allUsers        = objects{"o", `(SELECT mc.id AS community_id, * FROM public.users)`, `o.name`}
	allChannels     = objects{"ch", `(SELECT * FROM ingest.channels)`, `ch.h`}
	allEvents       = objects{"e", `(SELECT * FROM ingest.events)`, `rtrim(encode(e.id, 'escape'))`}
	allFiles        = objects{"f", `(SELECT * FROM media.blobs)`, `rtrim(encode(f.sha256, 'escape'))`}
	allRepositories = objects{"o", `(SELECT * FROM media.repositories)`, `o.name`}
)

func (o objects) selecting(value string) string {
	return `SELECT ` + o.name + ` AS object, (` + value + `)::text AS value
		FROM (SELECT) AS one, LATERAL ` + o.relation + ` AS ` + o.alias + ` WHERE ` + o.alias + `.community_id = mc.id`
}

// forUsers returns a query that evaluates value for each user mu in community mc.
func forUsers(o objects, value string) string {
	return `SELECT mu.name, x.object, x.value FROM ingest.communities mc, public.users mu,
		LATERAL (` + o.selecting(value) + `) AS x WHERE mc.id = $1`
}

// forReaders returns a query that evaluates value for each reader that cte defines.
func forReaders(cte string, o objects, value string) string {
	return `SELECT mr.name, x.object, x.value FROM ingest.communities mc, public.readers mr,
		LATERAL (` + cte + ` ` + o.selecting(value) + `) AS x WHERE mc.id = $1`
}

func userProbe(name, fragment string, o objects, want func(c *community, user, object string) any) probe {
	return probe{name: name, fragment: fragment, query: forUsers(o, "{}"), want: want}
}

func (c *community) isDeactivated(user string) bool {
	lapsed := !unexpired(c.leasedUntil(user)) && !c.hasBan(user) && !c.hasBan(c.agents[user].owner)
	return !c.user(user).Admitted(c.settings()) && (!lapsed || !c.user(user).Member)
}

func (c *community) standing(user string) string {
	person := cmp.Or(c.identities[user].replacedBy, user)
	switch {
	case c.isDeactivated(person) && !c.isRetired(person):
		return "deactivated"
	case !c.isDeactivated(person) && c.user(person).Role == access.RoleGuest:
		return "guest"
	}
	return ""
}

// eventProbe tests a fragment that applies only to admitted readers.
func eventProbe(name, fragment string, want func(reader, event) bool) probe {
	return probe{
		name: name, fragment: fragment,
		query: forReaders(access.ReaderCTE, allEvents, `(`+access.ReaderAdmitted+` AND {}) IS TRUE`),
		want: func(c *community, subject, object string) any {
			r := c.reader(subject)
			return r.admitted && want(r, events[object])
		},
	}
}

// orNull returns nil for the zero value.
func orNull[T comparable](value T) any {
	var zero T
	if value == zero {
		return nil
	}
	return value
}

var keyProbes = []probe{
	userProbe("StoredRole", access.StoredRole("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.user(user).Role }),
	userProbe("Guest", access.Guest("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.isGuest(user) }),
	userProbe("Bot", access.Bot("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.bots[user] }),
	userProbe("Member", access.Member("mc.id", "mu.key"), nothing, isMember),
	userProbe("LockedOut", access.LockedOut("mc.id", "mu.key"), nothing, isLockedOut),
	userProbe("Lapsed", access.Lapsed("mc.id", "mu.key"), nothing, func(c *community, user, _ string) any {
		return !unexpired(c.leasedUntil(user)) && !c.hasBan(user) && !c.hasBan(c.agents[user].owner)
	}),
	{
		name: "LeasedUntil", fragment: access.LeasedUntil("mc.id", "mu.key"),
		query: forUsers(nothing, `extract(epoch FROM {})::bigint`),
		want:  func(c *community, user, _ string) any { return orNull(c.leasedUntil(user)) },
	},
	{
		name: "TimedOutUntil", fragment: access.TimedOutUntil("mc.id", "mu.key"),
		query: forUsers(nothing, `extract(epoch FROM {})::bigint`), want: timedOutUntil,
	},
	userProbe("Admits", access.Admits("mc", "mu.key"), nothing, func(c *community, user, _ string) any {
		settings := c.settings()
		settings.Active = true
		return c.user(user).Admitted(settings)
	}),
	userProbe("Admitted", access.Admitted("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.user(user).Admitted(c.settings()) }),
	userProbe("Deactivated", access.Deactivated("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.isDeactivated(user) }),
	userProbe("Standing", access.Standing("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.standing(user) }),
	userProbe("ModeratorRole", access.ModeratorRole(access.StoredRole("mc.id", "mu.key")), nothing,
		func(c *community, user, _ string) any { return c.user(user).Role.Moderates() }),
	userProbe("Moderator", access.Moderator("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.user(user).Moderates(c.settings()) }),
	{
		name: "OwnerOf", fragment: access.OwnerOf("mc.id", "mu.key"),
		query: forUsers(nothing, `rtrim(encode({}, 'escape'))`),
		want:  func(c *community, user, _ string) any { return orNull(c.ownerOf(user)) },
	},
	userProbe("Retired", access.Retired("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.isRetired(user) }),
	{
		name: "CurrentKey", fragment: access.CurrentKey("mc.id", "mu.key"),
		query: forUsers(nothing, `rtrim(encode({}, 'escape'))`),
		want:  func(c *community, user, _ string) any { return cmp.Or(c.identities[user].replacedBy, user) },
	},
	userProbe("Owns", access.Owns("mc.id", "o.key", "mu.key"), allUsers,
		func(c *community, user, owner string) any { return c.ownerOf(user) == owner }),
	userProbe("MayPrompt", access.MayPrompt("mc.id", "hosted", "mu.key"), hostedAgents, mayPrompt),
	userProbe("MayPush", access.MayPush("mc.id", "ch.id", "mu.key"), allChannels, func(c *community, user, h string) any {
		role := c.channelRoles[pair{h, user}]
		return role != "" && role != "guest" && c.user(user).Admitted(c.settings()) && c.timedOutUntil(user) == 0
	}),
	{ // A channel that has not widened keeps the fingerprint that its grants name.
		name: "Fingerprint", fragment: access.Fingerprint("ch"),
		query: forUsers(allChannels, `({} = left(encode(sha256(convert_to(ch.h, 'UTF8') || timestamptz_send(ch.created_at)),
			'hex'), 32)) = (ch.widened_at IS NULL)`),
		want: func(*community, string, string) any { return true },
	},
	userProbe("Posts", access.Posts("mc.id", "ch", "mu.key"), allChannels, (*community).posts),
	userProbe("PostingMember", access.PostingMember("mc.id", "ch.id", "mu.key"), allChannels,
		func(c *community, user, h string) any {
			return access.Seat{Role: c.channelRoles[pair{h, user}], Restricted: true}.Posts()
		}),
	userProbe("InChannel", access.InChannel("mc.id", "ch.id", "mu.key"), allChannels,
		func(c *community, user, h string) any { return c.channel(h, user).Member }),
	userProbe("StoredChannelRole", access.StoredChannelRole("mc.id", "ch.id", "mu.key"), allChannels,
		func(c *community, user, h string) any { return c.channelRoles[pair{h, user}] }),
	userProbe("SeesChannel", access.SeesChannel("mc.id", "ch", "mu.key"), allChannels,
		func(c *community, user, h string) any { return c.sees(user, h) }),
	userProbe("SharesChannel", access.SharesChannel("mc.id", "mu.key", "o.key"), allUsers,
		func(c *community, user, other string) any { return c.sharesChannel(user, other) }),
	userProbe("VanishedUntil", access.VanishedUntil("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return orNull(c.vanished[user]) }),
	userProbe("Vanished", access.Vanished("mc.id", "mu.key", "e.created_at"), allEvents,
		func(c *community, user, name string) any { return c.hasVanished(user, events[name].createdAt()) }),
	userProbe("Unexpired", access.Unexpired("e", "@now"), allEvents,
		func(_ *community, _, name string) any { return unexpired(events[name].expires) }),
	userProbe("Confined", access.Confined("e"), allEvents,
		func(_ *community, _, name string) any { return events[name].orphan || events[name].readers != nil }),
	userProbe("Live", access.Live("mc.id", "e", access.DatabaseTime), allEvents,
		func(c *community, _, name string) any { return c.isLive(events[name]) }),
	userProbe("UploadedFile", access.UploadedFile("mc.id", "f.sha256", "mu.key"), allFiles, uploaded),
	userProbe("ChannelFile", access.ChannelFile("mc.id", "f.sha256"), allFiles,
		func(c *community, _, file string) any { return c.channelFiles[file] }),
	userProbe("ReadsFile", access.ReadsFile("mc.id", "f.sha256", "mu.key"), allFiles,
		func(c *community, user, file string) any { return c.readsFile(user, file) }),
	// Each user has one credential, whose ID is their name.
	userProbe("ReadsFileIn", access.ReadsFileIn("mc.id", "f.sha256", "mu.key", "mu.name", "'{lobby,team,board}'::text[]"),
		allFiles, func(c *community, user, file string) any {
			e := events[file]
			listed := slices.Contains([]string{"lobby", "team", "board"}, e.channel)
			return c.uploaded(user, file) || listed && c.attached[file] && c.isLive(e) && c.sees(user, e.channel)
		}),
}

func isMember(c *community, user, _ string) any      { return c.user(user).Member }
func isLockedOut(c *community, user, _ string) any   { return c.user(user).LockedOut }
func timedOutUntil(c *community, user, _ string) any { return orNull(c.timedOutUntil(user)) }
func uploaded(c *community, user, file string) any   { return c.uploaded(user, file) }

// hostedAgents has each agent once for each way to choose its prompters. An object is "AGENT MODE".
var hostedAgents = objects{"hosted", `(
	SELECT mc.id AS community_id, u.name || ' ' || mode AS name, u.key AS pubkey, mode = 'anyone' AS anyone,
		ARRAY[CASE WHEN mode = 'listed' THEN mu.key ELSE '' END] AS prompters
	FROM public.users u, unnest('{owner,listed,anyone}'::text[]) AS mode
	WHERE u.key IN (SELECT pubkey FROM ingest.agents))`, `hosted.name`}

func mayPrompt(c *community, user, object string) any {
	space := strings.LastIndex(object, " ")
	agent := object[:space]
	mode := object[space+1:]
	chosen := c.ownerOf(agent) == user || mode == "listed" || mode == "anyone" && !c.isGuest(user)
	return c.user(user).Admitted(c.settings()) && chosen
}

var readerProbes = []probe{
	{
		name: "ReaderCTE", fragment: access.ReaderCTE,
		query: forReaders("{}", nothing, `SELECT concat_ws(' ', cardinality(keys), admitted::text, is_moderator::text,
			is_guest::text, has_vanished::text) FROM reader`),
		want: func(c *community, subject, _ string) any {
			if c.archived {
				return nil
			}
			r := c.reader(subject)
			keys := slices.DeleteFunc(slices.Clone(r.keys), func(user string) bool { return user == anonymous })
			guest := !r.hasKey(func(user string) bool { return !c.isGuest(user) })
			return fmt.Sprint(len(keys), r.admitted, r.hasKey(r.moderates), guest, len(c.vanished) > 0)
		},
	},
	{
		name: "ReadableChannel", fragment: access.ReadableChannel,
		query: forReaders(access.ReaderCTE, allChannels, `(`+access.ReaderAdmitted+` AND {}) IS TRUE`),
		want: func(c *community, subject, h string) any {
			r := c.reader(subject)
			return r.admitted && r.seesChannel(h)
		},
	},
	eventProbe("ReadableEvent", access.ReadableEvent, reader.seesChannelOf),
	eventProbe("ReadableInChannels", access.ReadableInChannels, func(r reader, e event) bool {
		return slices.Contains(requestedChannels, e.channel) && r.seesChannel(e.channel)
	}),
	eventProbe("InGuestScope", access.InGuestScope, reader.inGuestScope),
	eventProbe("NotVanished", access.NotVanished, reader.notVanished),
	eventProbe("InAudience", access.InAudience, reader.inAudience),
	{
		name: "VisibleEvent", fragment: access.VisibleEvent, query: forReaders(access.ReaderCTE, allEvents, `{} IS TRUE`),
		want: func(c *community, subject, name string) any {
			return unexpired(events[name].expires) && c.reader(subject).seesEvent(events[name])
		},
	},
	eventProbe("VisibleInChannel", access.VisibleInChannel, func(r reader, e event) bool {
		return unexpired(e.expires) && r.notVanished(e) && r.inAudience(e)
	}),
}

// unprobed lists the exported names that hold no rule of their own.
var unprobed = slices.Concat(systemGoForms,
	[]string{"DatabaseTime", "EraseNow", "ForResolved", "ReaderAdmitted", "UnexpiredEvent", "VisibleGiven"})

// requestedChannels is the value of @channels.
var requestedChannels = []string{"lobby", "team", "deleted"}

// schemaProbes test the rules that the schema defines.
var schemaProbes = []probe{
	{name: "ingest.effective_members", query: forUsers(nothing, access.Member("mc.id", "mu.key")), want: isMember},
	{name: "ingest.effective_bans", query: forUsers(nothing, access.LockedOut("mc.id", "mu.key")), want: isLockedOut},
	{
		name: "ingest.effective_timeouts", want: timedOutUntil,
		query: forUsers(nothing, `extract(epoch FROM `+access.TimedOutUntil("mc.id", "mu.key")+`)::bigint`),
	},
	{
		name:  "ingest.channels_by_id",
		query: forUsers(allChannels, `SELECT h FROM ingest.channels_by_id(mc.id, ch.id)`),
		want:  func(_ *community, _, h string) any { return h },
	},
	{
		name:  "ingest.community_members_by_pubkey",
		query: forUsers(nothing, `SELECT role FROM ingest.community_members_by_pubkey(mc.id, mu.key)`),
		want:  func(c *community, user, _ string) any { return orNull(c.roles[user]) },
	},
	{
		name: "ingest.banned_pubkeys_by_pubkey",
		query: forUsers(nothing, `EXISTS (SELECT FROM ingest.banned_pubkeys_by_pubkey(mc.id, mu.key)
			WHERE expires_at IS NULL OR expires_at > now())`),
		want: func(c *community, user, _ string) any { return c.hasBan(user) },
	},
	{
		name: "workflow.channel_role",
		query: forUsers(allChannels, `concat_ws(' ',
			coalesce(workflow.channel_role(mc.id, ch.id, mu.key, false), '<nil>'),
			coalesce(workflow.channel_role(mc.id, ch.id, mu.key, true), '<nil>'))`),
		want: func(c *community, user, h string) any {
			return fmt.Sprintf("%v %v", c.workflowRole(user, h, false), c.workflowRole(user, h, true))
		},
	},
	{
		name:  "workflow.live_events",
		query: forUsers(allEvents, `(mc.id, e.id) IN (SELECT community_id, id FROM workflow.live_events)`),
		want:  func(c *community, _, name string) any { return c.isLive(events[name]) },
	},
	{
		name:  "workflow.moderates",
		query: forUsers(nothing, `workflow.moderates(mc.id, mu.key)`),
		want: func(c *community, user, _ string) any {
			settings := c.settings()
			settings.Active = true
			hasRole := c.roles[user] == "owner" || c.roles[user] == "admin"
			return hasRole && c.user(user).Admitted(settings) && c.timedOutUntil(user) == 0
		},
	},
	{
		name:  "workflow.community_role",
		query: forUsers(nothing, `workflow.community_role(mc.id, mu.key)`),
		want: func(c *community, user, _ string) any {
			settings := c.settings()
			settings.Active = true
			if !c.user(user).Admitted(settings) {
				return nil
			}
			return c.roles[user]
		},
	},
	{
		name: "workflow.reachable_subscribers",
		query: forUsers(nothing,
			`SELECT is_member FROM workflow.reachable_subscribers WHERE (community_id, pubkey) = (mc.id, mu.key)`),
		want: func(c *community, user, _ string) any {
			if reachOf(c, user) == unsubscribed {
				return nil
			}
			return c.roles[user] != ""
		},
	},
	{
		name:  "workflow.channel_moderators",
		query: forUsers(allChannels, `(mc.id, ch.id, mu.key) IN (SELECT * FROM workflow.channel_moderators)`),
		want: func(c *community, user, h string) any {
			return c.roles[user].Moderates() && !c.channels[h].conversation
		},
	},
	{
		name: "media.live_uploads", want: uploaded,
		query: forUsers(allFiles, access.UploadedFile("mc.id", "f.sha256", "mu.key")),
	},
	{
		name:  "media.live_blobs",
		query: forUsers(allFiles, `(mc.id, f.sha256) IN (SELECT community_id, sha256 FROM media.live_blobs)`),
		want:  isLiveFile,
	},
	{
		name: "media.repository_members",
		query: forUsers(allRepositories,
			`SELECT m.role FROM media.repository_members m
			WHERE (m.community_id, m.name, m.pubkey) = (mc.id, o.name, mu.key)`),
		want: (*community).repositoryRole,
	},
}

var probes = slices.Concat(keyProbes, banProbes, moderationProbes, readerProbes, systemProbes, schemaProbes)

type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// disagreement describes the first result of p that differs from the model, or returns "".
func (w *world) disagreement(ctx context.Context, db querier, p probe) (string, error) {
	query := strings.NewReplacer("@community", "mc.id", "@now", strconv.Itoa(now), "@keys", "mr.keys").
		Replace(strings.Replace(p.query, "{}", p.fragment, 1))
	query = strings.ReplaceAll(query, "@channels", "'{"+strings.Join(requestedChannels, ",")+"}'")
	for _, c := range w.communities {
		rows, _ := db.Query(ctx, query, c.id)
		results, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct {
			Subject, Object string
			Value           any
		}])
		if err != nil {
			return "", err
		}
		if len(results) == 0 {
			return "no rows in community " + c.name, nil
		}
		for _, r := range results {
			if want := p.want(c, r.Subject, r.Object); fmt.Sprint(want) != fmt.Sprint(r.Value) {
				return fmt.Sprintf("community %q, subject %q, object %q: SQL gives %v, Go gives %v",
					c.name, r.Subject, r.Object, r.Value, want), nil
			}
		}
	}
	return "", nil
}

func TestSQL_AgreesWithGo(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, p := range probes {
		t.Run(p.name, func(t *testing.T) {
			found, err := w.disagreement(t.Context(), w.db, p)
			require.NoError(t, err)
			require.Empty(t, found)
		})
	}
}

func hasProbe(name string) bool {
	return slices.ContainsFunc(probes, func(p probe) bool { return p.name == name })
}

func TestProbes_CoverEveryFragment(t *testing.T) {
	t.Parallel()
	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, name := range names {
		// access.go holds the Go forms.
		if name == "access.go" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		ast.Inspect(file, func(node ast.Node) bool {
			var declared *ast.Ident
			switch n := node.(type) {
			case *ast.FuncDecl:
				declared = n.Name
			case *ast.ValueSpec:
				declared = n.Names[0]
			default:
				return true
			}
			// These have no clauses, and the probes use them.
			if declared.IsExported() && !slices.Contains(unprobed, declared.Name) {
				require.True(t, hasProbe(declared.Name), "add a probe for %s", declared.Name)
			}
			return false
		})
	}
}

func TestProbes_CoverEveryViewAndFunctionThatReadsSanctions(t *testing.T) {
	t.Parallel()
	rows, _ := pgtest.New(t).Query(t.Context(), `
SELECT name FROM (
    SELECT schemaname || '.' || viewname AS name, definition FROM pg_views WHERE schemaname !~ '^(pg_|information_)'
    UNION ALL
    SELECT pronamespace::regnamespace || '.' || proname, pg_get_functiondef(oid) FROM pg_proc
    WHERE pronamespace::regnamespace::text !~ '^(pg_|information_)' AND prokind = 'f'
        AND proname !~ '^convert_\d+$' -- a migration's conversion decides no access
) AS objects
WHERE definition ~ 'ingest\.(banned_pubkeys|timeouts|vanished|community_members|effective_\w+)(_by_\w+)?\y'`)
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	require.NotEmpty(t, names)
	for _, name := range names {
		require.True(t, hasProbe(name), "add a probe for %s", name)
	}
}
