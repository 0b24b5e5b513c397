package api

import "time"

// Operations that test the provider's settings. A test creates no account and no session.
//
// An owner calls StartSignInTest, and someone signs in on the page that it returns. Their browser
// is redirected to SignInTestCallback, which shows a confirmation code. The owner passes the code
// to FinishSignInTest. Sending the page to someone therefore reveals nothing, unless they hand over
// the code.
var (
	// StartSignInTest returns the provider's page.
	StartSignInTest = define[Empty, SignInTest](Route{
		Pattern: "POST /api/sign-in/test/start", Service: Ingest, Caller: Owner,
	})
	// SignInTestCallback shows the confirmation code. SignInCallback redirects the browser to it.
	SignInTestCallback = defineRaw[Empty, Stream](Route{
		Pattern: "GET /api/sign-in/test/callback", Service: Ingest, Caller: Anyone, Produces: "text/plain",
		RateLimit: SignInAttempts,
	})
	// FinishSignInTest redeems the provider's code, renews the result once, and reports on both.
	FinishSignInTest = define[SignInTestFinish, SignInReport](Route{
		Pattern: "POST /api/sign-in/test/finish", Service: Ingest, Caller: Owner, MaxBody: 4 << 10,
		Timeout: 25 * time.Second,
	})
)

// SignInTestPrefix begins the state of a test.
const SignInTestPrefix = "test."

// SignInTest is a test that has started. It is valid for ten minutes.
type SignInTest struct {
	// URL is the provider's page.
	URL string `json:"url"`
	// State identifies the test.
	State string `json:"state"`
}

// SignInTestFinish completes a test. Only the owner who started it can.
type SignInTestFinish struct {
	State string `json:"state"`
	// Confirmation is the code that the browser has shown.
	Confirmation string `json:"confirmation"`
}

// SignInReport is the result of a test.
type SignInReport struct {
	// IDToken and UserInfo are the provider's claims. UserInfo is absent if it was not needed or failed.
	IDToken  map[string]any `json:"id_token,omitempty"`
	UserInfo map[string]any `json:"user_info,omitempty"`
	// Subject, Name, Email, ExternalID and Groups are the values that the relay takes from the claims.
	// Email is empty unless the provider has verified it.
	Subject    string   `json:"subject"`
	Name       string   `json:"name"`
	Email      string   `json:"email"`
	ExternalID string   `json:"external_id"`
	Groups     []string `json:"groups,omitempty"`
	// Role is the role that the settings give the account, or empty if they refuse it.
	Role string `json:"role"`
	// Renews is true if a renewal has succeeded and gave the same role.
	Renews bool `json:"renews"`
	// Error says why the sign-in or its renewal failed. It can quote the provider.
	Error string `json:"error,omitempty"`
	// Warnings describe problems that do not prevent a sign-in.
	Warnings []string `json:"warnings,omitempty"`
}
