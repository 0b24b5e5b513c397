package api

// Operations on delegations. A delegation is something that a session has made, such as a webhook
// or an invite, and that still gives access after the session is gone (ADR 105). Revoking the
// session revokes its tokens, assistants and agents, and suspends its other delegations. Signing
// out and expiry change nothing.
var (
	// ListDelegations lists what the caller's sessions have made, the suspended delegations first.
	ListDelegations = define[Empty, DelegationList](Route{
		Pattern: "GET /api/delegations", Service: Ingest, Caller: Member,
	})
	// KeepDelegation records the calling session as the maker of one of the caller's delegations. That resumes a
	// suspended delegation, and protects an active delegation from the revocation of its former session.
	KeepDelegation = define[DelegationRef, Empty](Route{
		Pattern: "PUT /api/delegations/{type}/{id}", Service: Ingest, Caller: Member,
	})
)

// MaxListedDelegations is the maximum length of a DelegationList. A revocation also covers unlisted delegations.
const MaxListedDelegations = 2000

// Delegation is something that a session has made or last changed.
type Delegation struct {
	// Type is token, assistant, agent, workflow, webhook, invite, channel_invite or email.
	Type string `json:"type"`
	// ID is unique among the caller's delegations of this type.
	ID string `json:"id"`
	// Name is the delegation's name, an invite's role or the email address. It can be empty.
	Name string `json:"name"`
	// Channel is the ID of the channel of a workflow, webhook or channel invite, and ChannelName is its name.
	Channel     string `json:"channel,omitempty"`
	ChannelName string `json:"channel_name,omitempty"`
	// MadeBy is the ID of the session. RevokeToken accepts it even if that session has signed out or expired.
	MadeBy string `json:"made_by"`
	// Device is the name of that session, unless it was revoked.
	Device string `json:"device,omitempty"`
	// Suspended is true if the session was revoked. The delegation then has no effect until it is kept.
	Suspended bool `json:"suspended"`
}

// DelegationList lists delegations.
type DelegationList struct {
	Delegations []Delegation `json:"delegations"`
}

// DelegationRef selects a delegation.
type DelegationRef struct {
	Type string `json:"-" path:"type"`
	ID   string `json:"-" path:"id"`
}
