package e2e_test

import (
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
)

var confirmationCode = regexp.MustCompile(`(?m)\w{4}-\w{4}-\w{4}$`)

// visit follows a provider's redirect as a browser would, and returns the page at which it ends.
func (co *company) visit(callback *url.URL) string {
	co.Helper()
	gateway := &url.URL{Scheme: "http", Host: strings.TrimPrefix(co.c.Gateway(0), "ws://")}
	browser := http.Client{Transport: &http.Transport{DisableKeepAlives: true, Proxy: http.ProxyURL(gateway)}}
	req, err := http.NewRequestWithContext(co.Context(), http.MethodGet, callback.String(), nil)
	require.NoError(co, err)
	resp, err := browser.Do(req)
	require.NoError(co, err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	require.NoError(co, err)
	return string(page)
}

func (co *company) startTest() api.SignInTest {
	co.Helper()
	test, err := api.StartSignInTest.Call(co.Context(), co.as(co.owner), api.Empty{})
	require.NoError(co, err)
	return test
}

// finishTest confirms a test with the code on page.
func (co *company) finishTest(test api.SignInTest, page string) (api.SignInReport, error) {
	return api.FinishSignInTest.Call(co.Context(), co.as(co.owner),
		api.SignInTestFinish{State: test.State, Confirmation: confirmationCode.FindString(page)})
}

func reportsOnSignIn(co *company) {
	co.configure(func(p *api.Provider) { p.MemberGroups = []string{"staff"} })
	run := func(claims oidctest.Claims) api.SignInReport {
		co.provider.SetAccount("ada", claims)
		test := co.startTest()
		report, err := co.finishTest(test, co.visit(co.provider.Approve(co, test.URL, "ada")))
		require.NoError(co, err)
		return report
	}
	report := run(oidctest.Claims{"groups": "staff", "email": "ada@example.com", "office": "London"})
	require.Empty(co, report.Error)
	require.Equal(co, []any{"member", true, "London"}, []any{report.Role, report.Renews, report.IDToken["office"]})
	require.Contains(co, strings.Join(report.Warnings, "\n"), "not verified")
	require.Empty(co, co.people(), "a test creates no account")

	report = run(oidctest.Claims{"groups": "other"})
	require.Equal(co, []any{"", []string{"other"}}, []any{report.Role, report.Groups})
	require.Contains(co, report.Error, "not in a group")

	co.provider.Fail("invalid_client") // its description repeats the secrets
	require.Contains(co, run(oidctest.Claims{}).Error, `invalid_client: "[secret][secret]"`)

	test := co.startTest()
	denied := co.provider.Approve(co, test.URL, "ada")
	denied.RawQuery = url.Values{
		"state": {test.State}, "error": {"invalid_scope"}, "error_description": {"No offline access"},
	}.Encode()
	report, err := co.finishTest(test, co.visit(denied))
	require.NoError(co, err)
	require.Contains(co, report.Error, "No offline access")
}

// The owner sends the provider's URL to a victim, whose browser follows it without asking.
func keepsTestFromPhishing(co *company) {
	co.provider.SetAccount("victim", oidctest.Claims{"salary": 1})
	test := co.startTest()
	callback := co.provider.Approve(co, test.URL, "victim")
	page := co.visit(callback)
	require.NotContains(co, page, callback.Query().Get("code"))
	for _, guess := range []string{"", "AAAA-AAAA-AAAA"} {
		_, err := co.finishTest(test, guess)
		require.ErrorContains(co, err, "confirmation code")
	}
	_, err := co.finishTest(co.startTest(), page)
	require.ErrorContains(co, err, "confirmation code", "it belongs to another test")

	co.c.SetRole(co, co.host, user(co.T, "second"), "owner")
	finish := api.SignInTestFinish{State: test.State, Confirmation: confirmationCode.FindString(page)}
	_, err = api.FinishSignInTest.Call(co.Context(), co.as(co.key("second")), finish)
	require.ErrorContains(co, err, "start it again", "it belongs to another owner")
	_, err = co.finishTest(api.SignInTest{State: "test.forged"}, page)
	require.ErrorContains(co, err, "start it again")
	callback.RawQuery += "&padding=" + strings.Repeat("x", 16<<10-len(callback.RawQuery))
	require.Contains(co, co.visit(callback), "answer is too long")

	// A test's state cannot finish a sign-in.
	_, err = co.finish(co.owner, api.SignInFinish{Code: callback.Query().Get("code"), State: test.State})
	require.Error(co, err)

	_, err = co.finishTest(test, page)
	require.NoError(co, err)
	_, err = co.finishTest(test, page)
	require.ErrorContains(co, err, "confirmation code", "it works once")

	forged := co.provider.Approve(co, strings.Replace(test.URL, "state=test.", "state=test.A", 1), "victim")
	require.NotRegexp(co, confirmationCode, co.visit(forged))
}
