package member

import "github.com/apiary-relay/apiary/services/agent/program"

// This file has the longer help of the commands. Kong reflows each paragraph.

// Help implements kong.HelpProvider.
func (*agentSetCmd) Help() string {
	return `--daily-tokens gives an agent a daily budget of model tokens. The budget resets at midnight UTC, and a
running turn stops when it is used up. If anyone besides the owner may prompt the agent, each person,
including the owner, can use at most three quarters of the budget. Tokens from the provider's cache
count at a tenth, and calls through a subscription login do not count. A request's token count is known
only after the model has responded, so each running turn can exceed a limit by up to four calls. That
excess is not deducted from the quarter that is reserved for other people.`
}

// Help implements kong.HelpProvider.
func (*agentRevokeCmd) Help() string {
	return `Owners and admins of the community can also revoke members' agents. Revoking an agent needs a recent
sign-in, because it cannot be undone.

The relay destroys the agent's key when the agent is revoked, or when its owner asks the relay to erase
all of their events (NIP-62).`
}

// Help implements kong.HelpProvider.
func (*agentRunCmd) Help() string {
	return "A known program is " + program.Names() + `.

--secret-file copies a file from your home directory to the program's home directory before each turn.
Changes, such as a refreshed login, are not copied back.

The harness replaces a secret with *** in its log and all that it sends, except pushed commits. That
covers each --secret value, which must have at least 8 bytes, and each word of 20 or more characters in
a --secret-file. It also covers their JSON, URL and Base64 encodings. Masking prevents only accidents.`
}

// Help implements kong.HelpProvider.
func (*setCmd) Help() string {
	return `Some providers, such as Entra, give each client its own subjects, so a new client would give everybody a
new key. The relay refuses that change if the provider's discovery document offers only "pairwise"
subjects, or if it cannot read the document. To make the change anyway, set confirmIssuer or
--confirm-issuer to the issuer, "#" and the new client ID, as in https://id.example#apiary-2. The relay
cannot detect pairwise subjects at a provider that also offers public ones, such as Keycloak with a
pairwise mapper.`
}

// Help implements kong.HelpProvider.
func (*Login) Help() string {
	return `The relay of your latest login becomes the default, so "apiary git list" needs no --relay. A command
ignores that default if you set --relay, --connect or an API token, by flag or by variable.

The CLI saves the session in client.sessions beside its key file.

A CLI session has the time of sign-in of the browser that approved it. If a command needs a more recent
one, run "apiary login" and choose "Sign in again and approve". A CLI session never exports a key or
deletes an account.`
}

// Help implements kong.HelpProvider.
func (*identityApproveCmd) Help() string {
	return `Both moderators must have been an owner or admin for 7 days, and one of them must outrank the person.

With company sign-in, both need a company account. The emergency key does not count as a second
moderator.

An agent cannot approve, and neither can the key that is transferred.

If the community has no two such moderators, the operator can let an owner act alone with "apiary
community set HOST allow_lone_transfer=true", and should turn it off again afterward. A banned moderator
counts until they are demoted or removed.

In a community's first 7 days, an owner can assign imported authors alone. Replacing a member's key
needs the operator's setting then too.`
}

// Help implements kong.HelpProvider.
func (*workflowApplyCmd) Help() string {
	return `If several workflows have the name, the command lists their IDs, and --id chooses one. An admin who
updates another person's workflow needs a recent sign-in, and becomes its owner. The workflow keeps its
ID, its history and its webhook_secret, so add --rotate-secrets if the previous owner must not trigger
it. It loses its stored secrets, its signing_secret and its unfinished runs.`
}

// Help implements kong.HelpProvider.
func (*workflowDisableCmd) Help() string {
	return `A disabled workflow stays off, even if its owner saves it again, until "apiary workflow enable" restarts
it. The web app's Disable button does the same for an admin, and sets "enabled: false" for an owner who
is no admin.

Deleting or disabling a workflow cancels its unfinished runs, and so does taking over another person's
or moving it to a bot. A run that waits for an approval ends within seconds, which closes its request.
Any other run ends when it next continues.`
}

// Help implements kong.HelpProvider.
func (*auditListCmd) Help() string {
	return `The columns are the sequence number, time, actor, action, object and details. List and tail start with
the latest 20 entries, unless you raise --limit or give a sequence number with --from. Neither command
verifies them.

Changes appear within a few seconds. Authentication and rate-limit entries take up to a minute.

If an entry names a file, its object ID is the SHA-256 of the file's hash in hex, because the hash
itself can be enough to download the file. To find a file's entries, compute "printf %s HASH |
sha256sum".`
}

// Help implements kong.HelpProvider.
func (*auditVerifyCmd) Help() string {
	return `On failure, the command exits with status 1 and names the first bad entry. If an attacker also
recomputed all later hashes, it names a range instead.`
}
