package journal

import (
	"cmp"
	"maps"
	"slices"
)

// Kind is a kind of act. The values are stored.
type Kind string

// definition is all that a restore knows about a Kind. Ingest's package replay repeats it.
type definition struct {
	// text describes the repetition to the operator, with the words TARGET, SCOPE and VALUE.
	text string
	// takesAway is an SQL condition in Kind.TakesAway.
	takesAway string
}

var definitions = map[Kind]definition{}

func define(kind Kind, text, takesAway string) Kind {
	definitions[kind] = definition{text, takesAway}
	return kind
}

// Parts of the conditions. An act that destroys nothing takes nothing away once it is reversed.
const (
	inForce = `a.reversed IS NULL AND `

	ofKey       = ` WHERE community_id = $1 AND pubkey = $3`
	targetRow   = `SELECT FROM ingest.channels ch WHERE community_id = $1 AND h = a.target AND deleted_at IS NULL`
	scopeID     = `(SELECT id FROM ingest.channels WHERE community_id = $1 AND h = a.scope)`
	hasWebhook  = `EXISTS (SELECT FROM workflow.webhooks WHERE community_id = $1 AND id = a.target::uuid)`
	credential  = `SELECT FROM ingest.credentials WHERE community_id = $1 AND id = a.target`
	workflowRow = `SELECT FROM workflow.live_definitions d WHERE community_id = $1 AND id = a.target::uuid AND h = a.scope`
	running     = workflowRow + ` AND enabled AND NOT suspended`
	repository  = `SELECT FROM media.repositories WHERE community_id = $1 AND name = a.target AND orphaned_at IS NULL`
	outranks    = ` AND array_position('{guest,bot,member,admin,owner}'::text[], role::text)
    > array_position('{guest,bot,member,admin,owner}'::text[], a.value)`
)

// The target of an act is a public key, unless its text or comment names another one.
var (
	// Start has no target and no effect. It shows that a store has the community's journal.
	Start = define("start", "", `false`)
	// Hold has no target. It is the start of a legal hold, which a restore resumes without asking.
	Hold = define("hold", "", inForce+`true`)
	// ChangeSend has no target. It is the latest change or end of any scheduled message. If a database has lost it, a
	// restore stops the community's scheduled messages without asking.
	ChangeSend = define("change-send", "", `false`)
	// Merge is the move of an account from its escrowed key to the key in the value. If a database has lost it, each
	// later act on the new key also applies to the old one.
	Merge = define("merge", "", `false`)
	// Reopen has no target, and is never recorded. It ends a replay by unarchiving the community.
	Reopen = define("reopen", "", `false`)

	Archive = define("archive", "keep the community archived",
		inForce+`EXISTS (SELECT FROM ingest.communities c WHERE id = $1 AND (archived_at IS NULL
    OR EXISTS (SELECT FROM ingest.replays WHERE community_id = $1)))`)
	// Restrict has the latest value of a setting. Act.Narrow says whether it takes anything away.
	Restrict     = define("restrict", "set TARGET to VALUE", `true`)
	BlockNetwork = define("block-network", "block the network TARGET", inForce+`true`)
	// ChangeSignIn cannot be repeated, because the journal holds no secrets.
	ChangeSignIn = define("change-sign-in", "company sign-in was changed, which an owner must repeat", `true`)

	Erase   = define("erase", "erase TARGET", `true`)
	Vanish  = define("vanish", "erase the events of TARGET up to VALUE", `true`)
	Ban     = define("ban", "ban TARGET", `true`) // without an end
	Suspend = define("suspend", "sign out TARGET, and ban them until VALUE",
		inForce+`to_timestamp(a.value::bigint) > now()
    OR EXISTS (SELECT FROM ingest.credentials WHERE community_id = $1 AND issuer = $3 AND signed_in)`)
	TimeOut  = define("time-out", "time out TARGET until VALUE", inForce+`to_timestamp(a.value::bigint) > now()`)
	Offboard = define("offboard", "offboard TARGET", `true`) // the scope is ByOperator or empty
	// The scope of Deactivate is the account's ID, which is also the target if there is no key.
	Deactivate = define("deactivate", "deactivate the company account of TARGET",
		`EXISTS (SELECT FROM ingest.people WHERE community_id = $1 AND id = coalesce(a.scope, a.target)::uuid AND active)`)
	Replace = define("replace", "ban TARGET, which was replaced by VALUE", `true`)
	Remove  = define("remove", "remove TARGET", `EXISTS (SELECT FROM ingest.community_members`+ofKey+`)
    OR EXISTS (SELECT FROM ingest.channel_members`+ofKey+`)`)
	// Demote has the latest role, which can also be a higher one.
	Demote = define("demote", "demote TARGET to VALUE", `EXISTS (SELECT FROM ingest.community_members`+ofKey+outranks+`)`)

	// A reversed Unseat has still ended any role above the one that joining gives.
	Unseat = define("unseat", "remove TARGET from the channel SCOPE",
		`EXISTS (SELECT FROM ingest.channel_members`+ofKey+` AND channel_id = `+scopeID+` AND (a.reversed IS NULL
    OR role IN ('owner', 'admin') OR role = 'member' AND EXISTS (
        SELECT FROM ingest.channels WHERE community_id = $1 AND h = a.scope AND announcement)))`)
	// Lower is like Demote in a channel.
	Lower = define("lower", "demote TARGET to VALUE in the channel SCOPE",
		inForce+`EXISTS (SELECT FROM ingest.channel_members`+ofKey+` AND channel_id = `+scopeID+outranks+`)`)
	Confine = define("confine", "mark the channel TARGET as SCOPE", inForce+`EXISTS (`+targetRow+` AND CASE a.scope
    WHEN 'private' THEN visibility = 'open' WHEN 'archived' THEN archived_at IS NULL
    ELSE to_jsonb(ch) -> a.scope = 'false' END)`)
	DeleteChannel = define("delete-channel", "delete the channel TARGET", inForce+`EXISTS (`+targetRow+`)`)

	Ungroup = define("ungroup", "remove TARGET from the group SCOPE",
		inForce+`EXISTS (SELECT FROM ingest.group_members`+ofKey+` AND handle = a.scope)`)
	Unlink = define("unlink", "unlink the group TARGET from the channel SCOPE", inForce+`EXISTS (
    SELECT FROM ingest.group_channels WHERE community_id = $1 AND handle = a.target AND channel_id = `+scopeID+`)`)
	DeleteGroup = define("delete-group", "delete the group TARGET",
		`EXISTS (SELECT FROM ingest.groups WHERE community_id = $1 AND handle = a.target)`)

	RevokeAgent = define("revoke-agent", "revoke the agent TARGET", `true`) // the scope is the attesting key
	// The target of Unprompt is a key, or Anyone.
	Unprompt = define("unprompt", "stop letting TARGET prompt the agent SCOPE", inForce+`EXISTS (
    SELECT FROM ingest.hosted_agents WHERE community_id = $1 AND pubkey = decode(a.scope, 'hex')
        AND ($3 = ANY (prompters) OR anyone AND a.target = '`+Anyone+`'))`)
	RevokeToken  = define("revoke-token", "revoke the token or session TARGET", `EXISTS (`+credential+`)`)
	SignOut      = define("sign-out", "sign out the session TARGET", `EXISTS (`+credential+` AND signed_in)`)
	RevokeInvite = define("revoke-invite", "revoke the invite TARGET", `EXISTS (
    SELECT FROM ingest.invites WHERE community_id = $1 AND public.whole_community(community_id)
        AND starts_with(encode(code_hash, 'hex'), replace(a.target, '-', '')))`)
	// RevokeCodes does not say which of a channel's invites was revoked.
	RevokeCodes = define("revoke-codes", "revoke the invites of the channel TARGET", `EXISTS (`+targetRow+`
    AND EXISTS (SELECT FROM ingest.channel_invites WHERE community_id = $1 AND channel_id = ch.id))`)
	DeleteBot = define("delete-bot", "delete the bot TARGET", `EXISTS (SELECT FROM ingest.bots`+ofKey+`)`)

	RevokeWebhook = define("revoke-webhook", "revoke the webhook TARGET", hasWebhook)
	RotateWebhook = define("rotate-webhook", "void the secret of the webhook TARGET, which was replaced", hasWebhook)

	// The scope of an act on a workflow is its channel.
	RotateWorkflow = define("rotate-workflow", "void the secrets of the workflow TARGET, which were replaced",
		`EXISTS (SELECT FROM workflow.definitions WHERE community_id = $1 AND id = a.target::uuid)`)
	DeleteWorkflow  = define("delete-workflow", "delete the workflow TARGET", inForce+`EXISTS (`+workflowRow+`)`)
	DisableWorkflow = define("disable-workflow", "disable the workflow TARGET", inForce+`EXISTS (`+running+`)`)
	PauseWorkflow   = define("pause-workflow", "disable the workflow TARGET, which was saved as disabled",
		inForce+`EXISTS (`+running+`)`)
	// EditWorkflow has the latest version. An older one may send to someone whom the edit has removed.
	EditWorkflow = define("edit-workflow", "disable the workflow TARGET, which sends data out and was edited",
		`EXISTS (`+running+` AND EXISTS (SELECT FROM workflow.definitions saved JOIN workflow.versions v
        ON v.definition = saved.key AND v.version = saved.version
    WHERE saved.key = d.key AND encode(v.version, 'hex') <> a.value
        AND (saved.needs_admin OR v.source ~ 'send_dm')))`)
	ChangeSecret = define("change-secret", "disable the workflow TARGET, whose secrets must be set again",
		`EXISTS (`+running+` AND EXISTS (SELECT FROM workflow.secrets WHERE definition = d.key))`)

	DeleteRepository = define("delete-repository", "delete the repository TARGET", inForce+`EXISTS (`+repository+`)`)
	// MoveRepository has the latest channel. One that is open in the database may have become private since.
	MoveRepository = define("move-repository", "put the repository TARGET in the trash, because it has moved to VALUE",
		inForce+`EXISTS (`+repository+` AND NOT EXISTS (SELECT FROM ingest.channels ch
    WHERE ch.community_id = $1 AND ch.h = a.value AND ch.id = channel_id))`)
	// Protect has the latest gitrepo.Rule of a pattern, as JSON.
	Protect = define("protect", "protect SCOPE in the repository TARGET",
		inForce+`EXISTS (`+repository+` AND NOT rules @> jsonb_build_array(a.value::jsonb))`)
)

// Anyone is the target of an Unprompt that ends an agent's being open to all members.
const Anyone = "anyone"

// Kinds returns the kinds of act that the operator decides about.
func Kinds() []Kind {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(definitions)), func(k Kind) bool { return definitions[k].text == "" })
}

// TakesAway returns a query for whether repeating act $2 would take anything away in community $1. $3 is the act's
// target as a key.
func (k Kind) TakesAway() string {
	return `SELECT coalesce(` + cmp.Or(definitions[k].takesAway, `true`) + `, false)
FROM (SELECT $1::bigint, $3::bytea) AS parameters,
    jsonb_to_record($2) AS a (target text, scope text, value text, reversed boolean)`
}

// Text describes the repetition of a. The caller replaces the words TARGET, SCOPE and VALUE.
func (a Act) Text() string {
	switch {
	case a.Reversed && a.Kind == Remove:
		return "reset the channels, role and tokens of TARGET, who was removed and has returned"
	case a.Reversed && a.Kind == Unseat:
		return "reset the role of TARGET in the channel SCOPE, who was removed and has returned"
	case a.Reversed && a.Kind == Suspend:
		return "sign out TARGET, whose ban was lifted"
	case a.Reversed:
		return "revoke the sessions and tokens of TARGET, whose ban was lifted"
	}
	return cmp.Or(definitions[a.Kind].text, string(a.Kind)+" TARGET")
}
