package e2e_test

import (
	"net/http"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
)

var signInRows = []row{
	routeRow("GET "+api.ListPeople.Path(), "", "", moderate, ""),
	{
		name: "read the sign-in settings", covers: []string{"GET " + api.GetProvider.Path()}, needs: moderate,
		try: func(h *holder) bool {
			response, ok := h.call(http.MethodGet, api.GetProvider.Path(), "")
			return ok || strings.Contains(response, "has no company sign-in")
		},
	},
}

// leasePerson connects a provider, and links the person's key to an account.
func (s *scene) leasePerson() *company {
	co := connectProvider(s.T, s.c, s.host, nostrtest.Key(s.key("owner")))
	co.mustLink(nostrtest.Key(s.key("person")), "person")
	return co
}

func (s *scene) expireLease() { s.leasePerson().expire() }

func (s *scene) logOutOfOpenCommunity() {
	s.c.SetAccess(s, s.host, api.AccessOpen)
	co := s.leasePerson()
	require.Equal(s, http.StatusOK, co.logOut(co.provider.LogoutToken(oidctest.Claims{"sub": "person"})))
}
