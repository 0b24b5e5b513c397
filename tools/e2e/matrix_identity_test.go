package e2e_test

import (
	"net/http"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
)

var identityRows = []row{
	routeRow(api.Offboard.Pattern, "", `{"dry_run":true,"pubkeys":["`+strings.Repeat("a", 64)+`"]}`, moderate, ""),
	routeRow(api.ListTransfers.Pattern, "", "", moderate, ""),
	{
		name: "withdraw an approval", covers: []string{api.WithdrawTransfer.Pattern}, needs: moderate,
		try: func(h *holder) bool { return h.can(http.MethodDelete, "/api/transfers/"+strings.Repeat("a", 64), "") },
	},
	{
		// TestHostedAgents checks whose names a limited credential gets.
		name: "look up names", covers: []string{api.LookUpNames.Pattern}, scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool { return h.can(http.MethodPost, api.LookUpNames.Path(), `{"pubkeys":[]}`) },
	},
	// No holder is an owner, so testLegalHold tries both changes with every role, under a real hold.
	settingRow("place a legal hold", `{"legal_hold":true}`, own),
	settingRow("let an owner transfer alone", `{"allow_lone_transfer":true}`, operate),
	settingRow("limit the age of tokens", `{"token_days":364}`, own),
	settingRow("allow takeovers", `{"allow_takeover":true}`, operate),
}
