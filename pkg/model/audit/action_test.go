package audit

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/journal"
)

func TestActions_HaveADecisionAboutTheJournal(t *testing.T) {
	for action, d := range declarations {
		require.NotEqual(t, d.acts == nil, d.reason == "", "%s needs its acts, or the reason why it has none", action)
	}
}

// One action has all settings, so each needs its own decision.
func TestSettings_HaveADecisionAboutTheJournal(t *testing.T) {
	exempt := map[string]string{
		"name": "text", "description": "text", "icon": "text",
		"default_channels":   "members can join these channels anyway",
		"legal_hold":         "it has its own act",
		"retention_days":     "it deletes content",
		"min_retention_days": "it deletes content",
		"max_retention_days": "it deletes content",
		"approved_client_id": "it is used up by a change of company sign-in, which has its own act",
		"auth_time_issuers":  "the relay adds an issuer again at the next sign-in",
		"quotas":             "they limit amounts",
	}
	for _, setting := range new(api.Settings).All() {
		require.NotEqual(t, journal.IsRestriction(setting.Name), exempt[setting.Name] != "",
			"add %s either to the narrowers of package journal, or to this list", setting.Name)
	}
}

func TestRestrict_OnlyNarrows(t *testing.T) {
	for _, tt := range []struct {
		setting  string
		current  any
		recorded string
		want     any
	}{
		{"access", "public", "open", "open"},
		{"access", "closed", "open", nil},
		{"access", "closed", "closed", nil},
		{"key_export", true, "false", false},
		{"key_export", false, "true", nil},
		{"forbid_vanishing", nil, "false", nil},
		{"forbid_vanishing", nil, "true", true},
		{"token_days", 90.0, "7", 7.0},
		{"token_days", 7.0, "90", nil},
		{"min_pow", 0.0, "8", 8.0},
		{"allowed_access", []any{"closed", "open"}, "[closed public]", []any{"closed"}},
		{"allowed_access", []any{"closed"}, "[closed open]", nil},
		{"name", "a", "b", nil},
	} {
		act := journal.Act{Kind: journal.Restrict, Target: tt.setting, Value: tt.recorded}
		require.Equal(t, tt.want, act.Narrow(tt.current), tt)
	}
}
