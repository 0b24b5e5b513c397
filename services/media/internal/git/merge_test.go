package git_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/apitest"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// branched returns a fixture whose branch fix is one commit ahead of main, and the IDs of both commits.
func branched(t *testing.T) (f *fixture, base, fix string) {
	t.Helper()
	f = newFixture(t, objstore.Config{})
	base = f.commit("main", "", "Start", files{"list.txt": "a\nb\nc\nd\ne\n"})
	return f, base, f.commit("fix", base, "Fix", files{"list.txt": "A\nb\nc\nd\ne\n"})
}

func (b browser) merge(review string) (api.Merge, error) {
	request := api.MergeRequest{RepositoryRef: site, Branch: "fix", Review: review, Author: "Alice"}
	return api.MergeBranch.Call(b.Context(), b.client, request)
}

// review returns the review ID of the branch fix.
func (b browser) review() string { return b.diff("main", "fix").Review }

func TestMerge_FastForwards(t *testing.T) {
	t.Parallel()
	f, _, fix := branched(t)
	b := f.publish()
	merged, err := b.merge(b.review())
	require.NoError(t, err)
	require.Equal(t, api.Merge{Base: "main", Commit: fix}, merged)
}

func TestMerge_IsAuditedAsAPush(t *testing.T) {
	t.Parallel()
	f, base, fix := branched(t)
	b := f.publish()
	_, err := b.merge(b.review())
	require.NoError(t, err)

	var data []byte
	err = f.db.QueryRow(t.Context(), `SELECT records FROM commitlog.audit_records ORDER BY id DESC`).Scan(&data)
	require.NoError(t, err)
	var batch busv1.AuditBatch
	require.NoError(t, proto.Unmarshal(data, &batch))
	record := batch.GetRecords()[0]
	require.Equal(t, "repository.pushed", record.GetAction())
	require.Equal(t, site.Owner[:], record.GetActor())
	require.Subset(t, record.GetDetails(), map[string]string{"ref": "refs/heads/main", "old": base, "new": fix})
}

func TestMerge_StoresOneMergeCommit(t *testing.T) {
	t.Parallel()
	f, base, fix := branched(t)
	moved := f.commit("main", base, "Move on", files{"list.txt": "a\nb\nc\nd\nE\n"})
	b := f.publish()
	review := b.review()
	merged, err := b.merge(review)
	require.NoError(t, err)
	again, err := b.merge(review)
	require.NoError(t, err)
	require.Equal(t, merged, again)

	clone := gittest.Clone(t, f.start().url)
	require.Equal(t, "A\nb\nc\nd\nE", clone.Git("show", "main:list.txt"))
	require.Equal(t, "Alice "+moved+" "+fix, clone.Git("log", "-1", "--format=%an %P", "main"))
}

func TestMerge_Refuses(t *testing.T) {
	t.Parallel()
	// Each case happens after the review.
	for want, change := range map[string]func(f *fixture, base, fix string){
		"branch has changed": func(f *fixture, _, fix string) {
			f.commit("fix", fix, "Sneak in", files{"backdoor": "x"})
		},
		"base has changed": func(f *fixture, base, _ string) {
			f.commit("main", base, "Rename", files{"list.txt": "", "deploy.txt": "a\nb\nc\nd\ne\n"})
		},
		`conflict ("list.txt")`: func(f *fixture, base, _ string) {
			f.commit("main", base, "Disagree", files{"list.txt": "1\nb\nc\nd\ne\n", ".gitattributes": "* merge=union\n"})
		},
		"branch not found": func(f *fixture, _, _ string) { f.local.Git("branch", "-D", "fix") },
		"no common ancestor": func(f *fixture, _, _ string) {
			f.commit("main", "", "Unrelated", files{"other": "x"})
		},
	} {
		t.Run(want[:8], func(t *testing.T) {
			t.Parallel()
			f, base, fix := branched(t)
			review := f.publish().review()
			change(f, base, fix)
			_, err := f.publish().merge(review)
			require.ErrorContains(t, err, want)
			f.requireMirrored()
		})
	}
}

func TestMerge_ObeysARuleThatArrivesMeanwhile(t *testing.T) {
	t.Parallel()
	f, base, _ := branched(t)
	f.commit("main", base, "Move on", files{"other": "x"})
	b := f.publish()
	f.store.beforeNextPut(func() {
		f.exec(`UPDATE media.repositories SET rules = '[{"pattern":"refs/heads/main","require_patch":true}]'`)
	})
	_, err := b.merge(b.review())
	require.ErrorContains(t, err, "require-patch")
	f.requireMirrored()
}

func TestDiff_AnnouncesARefusedMerge(t *testing.T) {
	t.Parallel()
	f, base, _ := branched(t)
	b := f.publish()
	f.exec(`UPDATE media.repositories SET rules = '[{"pattern":"refs/heads/main","no_force_push":true}]'`)
	require.Empty(t, b.diff("main", "fix").Refusal)

	f.exec(`UPDATE media.repositories SET rules = '[{"pattern":"refs/heads/main","require_patch":true}]'`)
	require.Equal(t, api.RefusalProtected, b.diff("main", "fix").Refusal)
	require.Empty(t, b.diff("fix", "main").Refusal)
	require.Empty(t, b.diff(base, "fix").Refusal, "a commit is no branch")

	f.exec(`UPDATE ingest.channels SET archived_at = now()`)
	require.Equal(t, api.RefusalReadOnly, b.diff("main", "fix").Refusal)
}

func TestMerge_RequiresTheScopeToRead(t *testing.T) {
	t.Parallel()
	f, _, _ := branched(t)
	review := f.publish().review()
	r := f.start()
	merge := func(scopes ...string) error {
		caller := httpapi.Caller{Community: 1, PubKey: site.Owner, Grant: &api.Grant{Scopes: scopes}}
		_, err := browser{t, apitest.Client(r.backend.Config.Handler, caller)}.merge(review)
		return err
	}
	require.ErrorContains(t, merge(api.ScopeReposWrite), "lacks the scope "+api.ScopeReposRead)
	require.NoError(t, merge(api.ScopeReposWrite, api.ScopeReposRead))
}

func TestMerge_NamesTenConflicts(t *testing.T) {
	t.Parallel()
	f, base, fix := branched(t)
	ours := files{}
	theirs := files{}
	for name := range strings.SplitSeq("abcdefghijk", "") {
		ours[name] = "ours"
		theirs[name] = "theirs"
	}
	f.commit("fix", fix, "Add", theirs)
	review := f.publish().review()
	f.commit("main", base, "Add", ours)
	_, err := f.publish().merge(review)
	require.ErrorContains(t, err, `"i", "j", and more)`)
}
