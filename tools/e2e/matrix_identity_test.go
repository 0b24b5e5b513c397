package e2e_test

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
)

var identityRows = []row{
	routeRow(api.Offboard.Route.Pattern, "", `{"dry_run":true,"pubkeys":["`+strings.Repeat("a", 64)+`"]}`, moderate, ""),
	routeRow(api.ListTransfers.Route.Pattern, "", "", moderate, ""),
	routeRow(api.GetEarlierProfile.Route.Pattern, "", "", enter, ""),
	routeRow(api.ListEarlierData.Route.Pattern, "?kind=30300", "", enter, ""),
	{
		name: "withdraw an approval", covers: []string{api.WithdrawTransfer.Route.Pattern}, needs: moderate,
		try: func(h *holder) bool { return h.can(http.MethodDelete, "/api/transfers/"+strings.Repeat("a", 64), "") },
	},
	{
		// TestHostedAgents checks whose names a limited credential gets.
		name: "look up names", covers: []string{api.LookUpNames.Route.Pattern}, scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool { return h.can(http.MethodPost, api.LookUpNames.Route.Path(), `{"pubkeys":[]}`) },
	},
	{name: "delete the account", covers: []string{api.DeleteAccount.Route.Pattern}, try: (*holder).mayDeleteAccount},
	// No holder is an owner, so testLegalHold tries both changes with every role, under a real hold.
	settingRow("place a legal hold", `{"legal_hold":true}`, own),
	settingRow("let an owner transfer alone", `{"allow_lone_transfer":true}`, operate),
	settingRow("limit the age of tokens", `{"token_days":364}`, own),
	settingRow("allow takeovers", `{"allow_takeover":true}`, operate),
}

// mayDeleteAccount reports whether nothing but a legal hold refuses to delete the holder's account. The hold is the
// last check, and keeps the person for the other rows. TestPersonalData checks the deletion itself.
func (h *holder) mayDeleteAccount() bool {
	target := &company{T: h.T, c: h.c, host: h.target}
	// Unlike a change of the setting, this closes no subscription. The version drops what ingest has cached.
	const setHold = `WITH head AS (UPDATE commitlog.heads SET version = version + 1 WHERE community_id = @community)
		UPDATE ingest.communities SET legal_hold = %t WHERE id = @community`
	target.count(fmt.Sprintf(setHold, true))
	defer target.count(fmt.Sprintf(setHold, false))
	return h.sees("keeps its records", http.MethodDelete, api.DeleteAccount.Route.Path(), "")
}
