package codecheck

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// verification matches code that checks a signature or a MAC, opens a sealed value, or compares a secret.
var verification = regexp.MustCompile(
	`\b(Verify\w*|CheckSignature|auth\.Check\w+|[vV]erifier\.Submit|hmac\.Equal|subtle\.ConstantTime\w+)\(` +
		`|\b(age\.Decrypt|note\.Open|tlog\.Check\w+)\(|\.Open\((nil,|\))|\.ClientAuth\b` +
		`|(hash|token|secret|code) (=|IS NOT DISTINCT FROM) [$@]`)

// Each match of verification contains one of these. Looking for them first saves most of the test's time.
var verificationHints = []string{"erif", "Check", "hmac.", "subtle.", "Decrypt", "Open(", "ClientAuth", " $", " @"}

// notCode matches a comment, or the name in a function's declaration.
var notCode = regexp.MustCompile(`^\s*//.*|^func (\(.*?\) )?\w+`)

func countVerifications(source string) (n int) {
	for line := range strings.Lines(source) {
		if slices.ContainsFunc(verificationHints, func(hint string) bool { return strings.Contains(line, hint) }) {
			n += len(verification.FindAllString(notCode.ReplaceAllString(line, ""), -1))
		}
	}
	return n
}

// forgeryTests maps tests to the files that they send a forgery, each with its number of verifications. Before you
// raise a number, remove the new verification, and see one of the tests fail.
var forgeryTests = map[string]map[string]int{
	"gateway.TestToken_ReadsNothingIfItEndsWhileItsRequestWaits": {"services/gateway/internal/clientapi/late.go": 1},
	"e2e.TestForgeries": {
		"pkg/model/auth/attestation.go":                              1,
		"pkg/model/auth/auth.go":                                     1,
		"pkg/model/auth/blossom.go":                                  1,
		"pkg/model/auth/http.go":                                     1,
		"pkg/platform/httpapi/auth.go":                               3,
		"services/gateway/internal/authz/credential.go":              4,
		"services/gateway/internal/clientapi/report.go":              1,
		"services/gateway/internal/clientapi/tokens.go":              1,
		"services/gateway/internal/pairing/device.go":                1,
		"services/ingest/internal/chat/channel/invite.go":            1,
		"services/ingest/internal/identity/credential/credential.go": 2,
		"services/ingest/internal/identity/escrow/keyring.go":        1,
		"services/ingest/internal/identity/oauth/grant.go":           5,
		"services/ingest/internal/identity/oidc/claims.go":           1,
		"services/ingest/internal/identity/oidc/flow.go":             1,
		"services/ingest/internal/write/verify/verify.go":            1,
		"services/ingest/stream.go":                                  1,
		"services/media/internal/git/auth.go":                        1,
		"services/media/internal/server/auth.go":                     1,
		"services/workflow/internal/engine/start.go":                 1,
		"services/workflow/internal/incoming/receive.go":             2,
		"services/workflow/internal/notify/address.go":               2,
	},
	"e2e.TestBots": {"services/workflow/internal/incoming/rotate.go": 1},
	"model.TestCheckGitToken": {
		"pkg/model/auth/git.go": 1,
	},
	"journal.TestOpen_AcceptsOnlyWhatWasSealed": {
		"pkg/model/journal/object.go": 1,
	},
	"model.TestParse_RejectsAnAlteredCode": {
		"pkg/model/recovery/recovery.go": 1,
	},
	"client.TestSubscription_DeliversOnlyVerifiedEvents": {
		"pkg/nostr/client/config.go": 1,
	},
	"nip44.TestDecrypt_ReadsTheSpecsExample": {
		"pkg/nostr/nip44/nip44.go": 1,
	},
	"nostr.TestVerify_AcceptsOnlyIntactSignature nostr.TestVerifyEach_MatchesVerify": {
		"pkg/nostr/verify.go": 5,
	},
	"serviceauth.TestVerify_BindsTheKeyAndThePurpose": {
		"pkg/platform/serviceauth/serviceauth.go": 1,
	},
	"buskey.TestAgreement_IgnoresAlteredAndRecordedMessages": {
		"pkg/platform/bus/buskey/agreement.go": 1,
	},
	"auditlog.TestCheckpoint_RejectsAForgedSignature audit.TestAppend_DoesNotEndorseRewrittenLog": {
		"pkg/sdk/auditlog/client.go": 2,
	},
	"auditlog.TestVerify_DetectsTampering auditlog.TestCheckpoint_RejectsAForgedSignature": {
		"pkg/sdk/auditlog/tree.go":   1,
		"pkg/sdk/auditlog/verify.go": 2,
	},
	"proxy.TestProxy_AddsTheCredentialOnlyToGitAndTools proxy.TestProxy_AddsTheKeyOnlyToATurnsInference": {
		"services/agent/proxy/proxy.go": 1,
	},
	"backup.TestRestore_IsAllOrNothing": {
		"services/apiary/internal/backup/archive.go": 1,
		"services/apiary/internal/backup/restore.go": 1,
	},
	"backup.TestRestore_RefusesForgedEvents": {
		"services/apiary/internal/backup/signatures.go": 1,
	},
	"importer.TestDryRun_RejectsForgeries": {
		"services/apiary/internal/importer/destination.go": 1,
	},
	"importer.TestSourceState_IgnoresForgeries": {
		"services/apiary/internal/importer/dump.go":  1,
		"services/apiary/internal/importer/state.go": 2,
	},
	"audit.TestCheckpoint_KeyRotation": {
		"services/audit/internal/store/append.go": 1,
		"services/audit/internal/store/store.go":  1,
	},
	"audit.TestVerifyLog_DoesNotVouchForAnotherKeysCheckpoint audit.TestVerifyLog_RefusesAForgedSignature": {
		"services/audit/internal/store/maintenance.go": 2,
		"services/audit/restore.go":                    1,
	},
	"audit.TestMaintain_DetectsDatabaseTampering": {
		"services/audit/maintenance.go": 1,
	},
	"cursor.TestCodec_OpensOnlyItsOwnFreshCursors": {
		"services/gateway/internal/cursor/cursor.go": 1,
	},
	"gateway.TestHeartbeat_ReachesIngestIfInDoubt": {
		"services/gateway/internal/protocol/indicator.go": 1,
	},
	"admin.TestImportEvents_RejectsForgeries": {
		"services/ingest/internal/admin/importer/import.go": 1,
	},
	"e2e.TestForgeries chat.TestJoinPolicy_RequiredToClaimInvite": {
		"services/ingest/internal/chat/membership/invite.go": 4,
	},
	"chat.TestSendLater_RefusesAMessageThatItCouldNotPost": {
		"services/ingest/internal/chat/later/later.go": 1,
	},
	"chat.TestJoinPolicy_BindsReceiptToCodeAndVersion": {
		"services/ingest/internal/chat/membership/join_policy.go": 1,
	},
	"e2e.TestSplit": {
		"services/ingest/internal/chat/reads/position.go": 1,
	},
	"e2e.TestSessions": {
		"services/ingest/internal/identity/oauth/device.go": 5,
	},
}

// forgeryExemptions is like forgeryTests for the files that need no test, by reason.
var forgeryExemptions = map[string]map[string]int{
	"it opens a file in a ZIP archive": {
		"pkg/platform/download/unpack.go":                  1,
		"services/apiary/internal/importer/slack/files.go": 1,
		"services/apiary/internal/importer/slack/items.go": 2,
	},
	"it checks a signature that it has just made, against hardware faults": {
		"pkg/nostr/secret.go": 2,
	},
	"it only prints the result of package auditlog": {
		"services/apiary/internal/cli/member/audit.go": 1,
	},
	"its SQL writes or finds a value that the caller does not present as proof": {
		"services/ingest/internal/admin/importer/community.go":   2,
		"services/ingest/internal/admin/keytransfer/approval.go": 1,
		"services/ingest/internal/admin/keytransfer/imported.go": 3,
		"services/ingest/internal/automation/workflows/save.go":  1,
		"services/ingest/internal/identity/account/token.go":     1,
		"services/ingest/internal/identity/account/rotate.go":    2,
		"services/ingest/internal/identity/oauth/consent.go":     1,
	},
	"the gateway has verified the same secret, with the same function": {
		"services/ingest/internal/automation/entrust/entrust.go": 1,
	},
}

func TestVerifications_HaveATestThatForges(t *testing.T) {
	root := os.DirFS(repo.Root(t))
	skipped := regexp.MustCompile(`/(node_modules|testdata|testkit|fixture|\w+test)$`)
	found := map[string]int{}
	alwaysRuns := map[string]bool{}
	for _, dir := range []string{"pkg", "services", "tools/e2e"} {
		require.NoError(t, fs.WalkDir(root, dir, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && skipped.MatchString(name):
				return fs.SkipDir
			case path.Ext(name) != ".go" && path.Ext(name) != ".sql":
				return nil
			}
			data, err := fs.ReadFile(root, name)
			source := string(data)
			if strings.HasSuffix(name, "_test.go") {
				for function := range strings.SplitSeq(source, "\nfunc ") {
					test, body, _ := strings.Cut(function, "(")
					isOptional := strings.Contains(source, "//go:build") || strings.Contains(body, "t.Skip")
					alwaysRuns[path.Base(path.Dir(name))+"."+test] = !isOptional
				}
				return err
			}
			if n := countVerifications(source); n > 0 && dir != "tools/e2e" {
				found[name] = n
			}
			return err
		}))
	}
	listed := map[string]int{}
	for _, files := range forgeryExemptions {
		maps.Copy(listed, files)
	}
	for tests, files := range forgeryTests {
		maps.Copy(listed, files)
		for test := range strings.FieldsSeq(tests) {
			require.True(t, alwaysRuns[test], "%s must exist, and have neither a build tag nor a skip", test)
		}
	}
	require.Equal(t, listed, found, "send each new verification a forgery, and name that test in forgeryTests")
}
