package e2e_test

import (
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
)

// settingRow changes a setting. It covers the refusal of a field that the holder's role cannot change.
func settingRow(name, body string, needs rights) row {
	r := routeRow(api.UpdateSettings.Route.Pattern, "", body, needs, "")
	r.name = name
	return r
}

var settingsRows = []row{
	routeRow(api.GetSettings.Route.Pattern, "", "", enter, ""),
	{
		name: "read an operator's setting", covers: []string{api.GetSettings.Route.Pattern}, needs: moderate,
		try: func(h *holder) bool {
			return h.sees(`"allowed_access"`, http.MethodGet, api.GetSettings.Route.Path(), "")
		},
	},
	settingRow("change a moderator's setting", `{"attachments":"local"}`, moderate),
	settingRow("change an owner's setting", `{"retention_days":3650}`, own),
	settingRow("change an operator's setting", `{"max_retention_days":3650}`, operate),
}
