# Generated from pkg/api by "make gen". Do not edit.
openapi: 3.1.0
info:
  description: The hostname selects the community. See http-api.md for authentication and errors.
  title: Apiary HTTP API
  version: dev
servers: [{url: 'http://localhost:3000'}]
paths:
  /: {description: Not for generated clients. See http-api.md.}
  /.well-known/nostr.json:
    get:
      operationId: ResolveName
      tags: [relay]
      summary: Resolves a NIP-05 name
      description: 'Caller: anyone.'
      security: []
      parameters: [{name: name, in: query, schema: {type: string}}]
      responses:
        "200":
          content:
            application/json: {schema: {additionalProperties: true, type: object}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /.well-known/oauth-authorization-server:
    get:
      operationId: GetOAuthMetadata
      tags: [oauth]
      summary: Describes the authorization server (RFC 8414)
      description: 'Caller: anyone.'
      security: []
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/OAuthMetadata'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /.well-known/oauth-protected-resource/mcp:
    get:
      operationId: GetResourceMetadata
      tags: [oauth]
      summary: Names the authorization server of CallMCP (RFC 9728)
      description: 'Caller: anyone.'
      security: []
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/ResourceMetadata'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/account:
    delete:
      operationId: DeleteAccount
      tags: [personal_data]
      summary: Is ErasePerson for the caller
      description: 'It requires a signature, or a session from a sign-in in the last ten minutes. It refuses an owner, and everyone if the setting forbid_vanishing is on. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/agents:
    get:
      operationId: ListAgents
      tags: [agent]
      summary: Lists the hosted agents that the caller owns or may prompt, oldest first
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: all
          in: query
          description: all lists all agents of the community. It requires a moderator.
          schema: {type: boolean}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/AgentList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: CreateAgent
      tags: [agent]
      summary: Creates an agent that the caller owns
      description: 'Its runner credential cannot be retrieved later. Caller: member. Maximum body: 96 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/AgentRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Agent'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/agents/{agent}:
    delete:
      operationId: RevokeAgent
      tags: [agent]
      summary: Revokes an agent permanently
      description: 'The agent''s owner and moderators may call it. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: agent
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: UpdateAgent
      tags: [agent]
      summary: Replaces an agent's settings
      description: 'The caller must own the agent. Caller: member. Maximum body: 96 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: agent
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/AgentUpdate'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Agent'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/agents/{agent}/token:
    post:
      operationId: ReplaceAgentToken
      tags: [agent]
      summary: Revokes an agent's runner credential and returns a new credential
      description: 'Only the agent''s owner may call it. A session needs a sign-in within the last hour if the agent is in a channel that its owner cannot read. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: agent
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Agent'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/ban:
    get:
      operationId: GetOwnBan
      tags: [moderation]
      summary: Tells a banned key when its ban ends
      description: 'The refusal of a banned key cannot, because Buzz''s apps match its text. Caller: any key.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/OwnBan'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/bots:
    get:
      operationId: ListBots
      tags: [bot]
      summary: Lists the community's bots by name
      description: 'Only owners and admins get their tokens and channels, and guests get no bots. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/BotList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: CreateBot
      tags: [bot]
      summary: Creates a bot, which is in no channel and has no token
      description: 'Caller: moderator. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/BotRequest'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Bot'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/bots/{bot}:
    delete:
      operationId: DeleteBot
      tags: [bot]
      summary: Deletes a bot's key and tokens, and removes it from its channels
      description: 'Its messages stay. Its webhooks and workflows stop until they are moved to another bot. Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: bot
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/bots/{bot}/tokens:
    post:
      operationId: CreateBotToken
      tags: [bot]
      summary: Creates a token for a bot
      description: 'The secret in the response cannot be retrieved later. RevokeToken revokes the token. Revoking the calling session suspends it. Caller: moderator. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: bot
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/BotTokenRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/BotToken'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/bots/{bot}/tokens/{id}:
    put:
      operationId: KeepBotToken
      tags: [bot]
      summary: Records the calling session as the maker of a bot's token, which resumes a suspended token
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: bot
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/channels:
    get:
      operationId: ListChannels
      tags: [directory]
      summary: Lists the channels and conversations that the caller can see, by name
      description: 'Names that start with q come first. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      parameters:
        - name: q
          in: query
          description: q is any part of a channel's name, or the start of any word of a person's name. It ignores case. For people, it also ignores accents, spaces and punctuation.
          schema: {type: string}
        - name: cursor
          in: query
          description: cursor is the value of next in the previous page of the same query.
          schema: {type: string}
        - name: limit
          in: query
          description: limit is 1 to 500. The default is 100.
          schema: {type: integer}
        - name: joined
          in: query
          description: joined selects the caller's own channels and conversations. Conversations are listed only if joined or id is set.
          schema: {type: boolean}
        - name: id
          in: query
          description: id selects up to 100 channels.
          schema: {items: {type: string}, type: array}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/ChannelPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/channels/{channel}/invites:
    get:
      operationId: ListChannelInvites
      tags: [channel_invite]
      summary: Lists a channel's unexpired invites, latest expiry first
      description: 'There are at most 100. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: channel, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/ChannelInviteList'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/channels/{channel}/invites/{id}:
    delete:
      operationId: RevokeChannelInvite
      tags: [channel_invite]
      summary: Makes a channel's invite unusable
      description: 'People who already used it remain members. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - {name: channel, in: path, required: true, schema: {type: string}}
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/channels/{channel}/members:
    get:
      operationId: ListChannelMembers
      tags: [directory]
      summary: Lists a channel's owners, admins and other members, each in order of joining
      description: 'With q, it lists them by name. A hidden channel gets 404, as a missing channel does. Only the channel''s managers get its deactivated members. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      parameters:
        - {name: channel, in: path, required: true, schema: {type: string}}
        - name: q
          in: query
          description: q is any part of a channel's name, or the start of any word of a person's name. It ignores case. For people, it also ignores accents, spaces and punctuation.
          schema: {type: string}
        - name: cursor
          in: query
          description: cursor is the value of next in the previous page of the same query.
          schema: {type: string}
        - name: limit
          in: query
          description: limit is 1 to 500. The default is 100.
          schema: {type: integer}
        - name: pubkey
          in: query
          description: pubkey selects up to 100 users by their hex keys.
          schema: {items: {type: string}, type: array}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/UserPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/channels/{channel}/turns:
    get:
      operationId: ListTurns
      tags: [turn]
      summary: Lists up to 100 unfinished turns of a channel that the caller can read, oldest first
      description: 'The record of a finished turn is an event of kind 44201 that refers to the turn''s reply. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - {name: channel, in: path, required: true, schema: {type: string}}
        - name: thread
          in: query
          description: thread selects the turns of one thread by its root.
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/TurnList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/commands:
    get:
      operationId: ListCommands
      tags: [command]
      summary: Lists the slash commands that a channel's workflows answer
      description: 'A hidden channel has none. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['workflows:read']}]
      parameters: [{name: channel, in: query, schema: {type: string}}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/CommandList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/consents:
    post:
      operationId: GiveConsent
      tags: [oauth]
      summary: Approves an authorization request
      description: 'The grant counts as one of the caller''s API tokens. Caller: member. Maximum body: 16 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Consent'}}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/ConsentResult'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/consents/check:
    post:
      operationId: CheckConsent
      tags: [oauth]
      summary: Validates and describes an authorization request
      description: 'Caller: member. Maximum body: 8 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/ConsentQuery'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/ConsentPrompt'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/delegations:
    get:
      operationId: ListDelegations
      tags: [delegation]
      summary: Lists what the caller's sessions have made, the suspended delegations first
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/DelegationList'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/delegations/{type}/{id}:
    put:
      operationId: KeepDelegation
      tags: [delegation]
      summary: Records the calling session as the maker of one of the caller's delegations
      description: 'That resumes a suspended delegation, and protects an active delegation from the revocation of its former session. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - {name: type, in: path, required: true, schema: {type: string}}
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/deleted-repositories/{repo}/restore:
    post:
      operationId: RestoreRepository
      tags: [repository]
      summary: Brings back a repository that was deleted in the last 30 days, in its own channel and with its protection rules
      description: 'The caller must be its owner, or an admin who could adopt it. Anyone else gets the code not_found. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: repo, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/RestoredRepository'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/earlier-data:
    get:
      operationId: ListEarlierData
      tags: [identity]
      summary: Returns a page of what the caller's earlier keys in escrow have stored, oldest first
      description: 'The caller must have signed in to the company account that had those keys. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: kind
          in: query
          description: kind must be replaceable or addressable, such as 30300 for saved messages.
          schema: {type: integer}
        - name: after
          in: query
          description: after is the previous page's Next.
          schema: {type: string}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/EarlierDataPage'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/earlier-profile:
    get:
      operationId: GetEarlierProfile
      tags: [identity]
      summary: Returns the newest profile of the keys that the caller's key has replaced
      description: 'The relay cannot sign for the new key, so its client publishes the copy. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/EarlierProfile'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/groups:
    get:
      operationId: ListGroups
      tags: [group]
      summary: Lists the community's groups, or a guest's own
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: channel
          in: query
          description: channel, if set, selects the groups that are linked to that channel.
          schema: {type: string}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/GroupList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: CreateGroup
      tags: [group]
      summary: Creates a group
      description: 'Only an owner can create one that has a claim. Caller: moderator. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/GroupRequest'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/GroupDetails'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/groups/{handle}:
    delete:
      operationId: DeleteGroup
      tags: [group]
      summary: Deletes a group and the channel memberships that it gave
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: handle, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: GetGroup
      tags: [group]
      summary: Returns a group with its members and channels
      description: 'Guests cannot call it. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: handle, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/GroupDetails'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: UpdateGroup
      tags: [group]
      summary: Renames a group, sets its Slack ID or changes up to 100 of its members
      description: 'Caller: moderator. Maximum body: 16 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: handle, in: path, required: true, schema: {type: string}}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/GroupUpdate'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/groups/{handle}/channels/{channel}:
    delete:
      operationId: UnlinkGroup
      tags: [group]
      summary: Removes the members who were in a channel only through a group
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - {name: handle, in: path, required: true, schema: {type: string}}
        - {name: channel, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: LinkGroup
      tags: [group]
      summary: Adds a group's present and future members to a channel that the caller administers
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - {name: handle, in: path, required: true, schema: {type: string}}
        - {name: channel, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/history:
    post:
      operationId: GetHistory
      tags: [readstate]
      summary: Returns a page of a timeline in arrival order
      description: 'Caller: member. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/HistoryRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/HistoryPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/ids/{prefix}:
    get:
      operationId: CompleteID
      tags: [events]
      summary: Returns the readable events whose IDs have a prefix
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      parameters:
        - name: prefix
          in: path
          required: true
          description: prefix consists of at least 8 lowercase hex digits.
          schema: {type: string}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/IDList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/invites:
    get:
      operationId: ListInvites
      tags: [invite]
      summary: Lists the invites that can still be claimed, newest first
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/InviteList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: CreateInvite
      tags: [invite]
      summary: Creates an invite code
      description: 'Caller: moderator. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/InviteRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/NewInvite'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/invites/accept-policy:
    post:
      operationId: AcceptJoinPolicy
      tags: [invite]
      summary: Returns the receipt that a claim requires
      description: 'It does not reveal whether the code is valid. Caller: anyone. Maximum body: 4 KiB.'
      security: []
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/PolicyAcceptance'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/PolicyReceipt'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/invites/check:
    post:
      operationId: CheckInvite
      tags: [invite]
      summary: Fails as ClaimInvite would if a code is unknown, expired or used up
      description: 'A client can therefore report a bad code before the user creates a key. It reveals no more than ClaimInvite does. Caller: anyone. Maximum body: 4 KiB.'
      security: []
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/InviteCode'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/invites/claim:
    post:
      operationId: ClaimInvite
      tags: [invite]
      summary: Makes the signing key a member
      description: 'Caller: any key. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Claim'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Claimed'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/invites/revoke:
    post:
      operationId: RevokeInviteLink
      tags: [invite]
      summary: Is like RevokeInvite, in the form that Buzz's apps use
      description: 'It also takes the invite''s code. Caller: moderator. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/InviteSelector'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/RevokedInvite'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/invites/{id}:
    delete:
      operationId: RevokeInvite
      tags: [invite]
      summary: Makes an invite unusable
      description: 'People who already claimed it remain members. Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: id, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/join-policy:
    get:
      operationId: GetJoinPolicy
      tags: [invite]
      summary: Returns the policy that invitees must accept
      description: 'Caller: anyone.'
      security: []
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/JoinPolicyResponse'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/join-policy/privacy: {description: Not for generated clients. See http-api.md.}
  /api/join-policy/terms: {description: Not for generated clients. See http-api.md.}
  /api/key/attest:
    post:
      operationId: AttestAgent
      tags: [session]
      summary: Signs an attestation (NIP-OA)
      description: 'Revoking the session revokes the agent. Caller: member. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/AttestRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Attested'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/key/decrypt:
    post:
      operationId: DecryptForSelf
      tags: [session]
      summary: Is the inverse of EncryptForSelf
      description: 'Caller: member. Maximum body: 128 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Text'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Text'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/key/encrypt:
    post:
      operationId: EncryptForSelf
      tags: [session]
      summary: Encrypts text from the caller to the caller (NIP-44)
      description: 'Caller: member. Maximum body: 128 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Text'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Text'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/key/export:
    post:
      operationId: ExportKey
      tags: [session]
      summary: Returns the secret key, for use in another Nostr client
      description: 'It requires the setting key_export, and a session from a company sign-in in the last ten minutes. It is audited. Caller: member. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/KeyRequest'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Text'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/logins/{code}:
    delete:
      operationId: DenyLogin
      tags: [session]
      summary: Rejects a login that waits for approval
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: code, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: GetLogin
      tags: [session]
      summary: Describes a login that waits for approval
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: code, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Login'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: ApproveLogin
      tags: [session]
      summary: Lets the device act as the caller
      description: 'The device''s session expires no later than the caller''s session, has the caller''s time of sign-in, and cannot approve other logins. It never exports a key or deletes an account. Caller: member. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: code, in: path, required: true, schema: {type: string}}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/LoginApproval'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/me:
    get:
      operationId: GetCaller
      tags: [token]
      summary: Returns the key that the request acts for
      description: 'A program needs it to publish events with a token. Caller: member.'
      security:
        - {nip98: []}
        - {apiToken: [account]}
        - {apiToken: [bot]}
        - {apiToken: ['messages:read']}
        - {apiToken: ['messages:write']}
        - {apiToken: ['repos:read']}
        - {apiToken: ['repos:write']}
        - {apiToken: ['files:read']}
        - {apiToken: ['files:write']}
        - {apiToken: ['audit:read']}
        - {apiToken: ['workflows:read']}
        - {apiToken: [scim]}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/CallerKey'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/media/blocked/{blob}:
    delete:
      operationId: UnblockBlob
      tags: [media]
      summary: Allows a blocked file to be uploaded again, and serves it again unless it has been erased
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: blob
          in: path
          required: true
          description: blob is a SHA-256 in hex, with an optional extension.
          schema: {type: string}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Blocked'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: BlockBlob
      tags: [media]
      summary: Hides a file, which is erased after 30 days, and rejects further uploads of it
      description: 'The status is 404 unless the caller can read the file, or one of its readers has reported it. Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: blob
          in: path
          required: true
          description: blob is a SHA-256 in hex, with an optional extension.
          schema: {type: string}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Blocked'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/media/usage:
    get:
      operationId: GetMediaUsage
      tags: [media]
      summary: Returns the storage that the community and its 100 largest users use
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Usage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/members:
    get:
      operationId: ListMembers
      tags: [directory]
      summary: Is like ListChannelMembers for the community
      description: 'A guest finds only themselves. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      parameters:
        - name: q
          in: query
          description: q is any part of a channel's name, or the start of any word of a person's name. It ignores case. For people, it also ignores accents, spaces and punctuation.
          schema: {type: string}
        - name: cursor
          in: query
          description: cursor is the value of next in the previous page of the same query.
          schema: {type: string}
        - name: limit
          in: query
          description: limit is 1 to 500. The default is 100.
          schema: {type: integer}
        - name: pubkey
          in: query
          description: pubkey selects up to 100 users by their hex keys.
          schema: {items: {type: string}, type: array}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/UserPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/messages:
    post:
      operationId: PostMessage
      tags: [message]
      summary: Posts a message in a channel
      description: 'A channel''s name and a reply also need the scope messages:read. Caller: member. Maximum body: 512 KiB.'
      security:
        - {nip98: []}
        - {apiToken: [account]}
        - {apiToken: ['messages:write']}
        - {apiToken: [bot]}
      parameters:
        - name: Idempotency-Key
          in: header
          description: For 3 days, a request with the same value and the same token or webhook posts no second message.
          schema: {type: string}
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/MessageRequest'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/PostedMessage'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/names:
    post:
      operationId: LookUpNames
      tags: [identity]
      summary: Returns the name to show for each key that has a name or a standing
      description: 'A guest gets only the keys that share a channel with it, and a token that is limited to channels only those in its channels. Caller: member. Maximum body: 64 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/NameLookup'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/NameList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/notifications:
    get:
      operationId: GetNotifications
      tags: [notification]
      summary: Returns the caller's preferences, devices and email address
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/NotificationAccount'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/notifications/activity:
    post:
      operationId: ReportActivity
      tags: [notification]
      summary: Holds back push and email for 90 seconds, or stops doing so
      description: 'Caller: member. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Activity'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/notifications/devices:
    post:
      operationId: AddDevice
      tags: [notification]
      summary: Registers a Web Push subscription that was created for the account's push key
      description: 'Caller: member. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/PushSubscription'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/NotificationAccount'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/notifications/devices/{id}:
    delete:
      operationId: RemoveDevice
      tags: [notification]
      summary: Stops push notifications to a device
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: id, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/NotificationAccount'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/notifications/email:
    delete:
      operationId: RemoveEmail
      tags: [notification]
      summary: Deletes the verified and pending addresses
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/NotificationAccount'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: SetEmail
      tags: [notification]
      summary: Asks for digests at an address
      description: 'Unless the address is already verified, the relay mails it a code. Caller: member. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/EmailRequest'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/NotificationAccount'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/notifications/email/verify:
    post:
      operationId: VerifyEmail
      tags: [notification]
      summary: Confirms the pending address
      description: 'A code allows five attempts within an hour. Caller: member. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/EmailVerification'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/NotificationAccount'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/notifications/preferences:
    post:
      operationId: SetPreferences
      tags: [notification]
      summary: Changes the fields and channels that the body names
      description: 'Caller: member. Maximum body: 128 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/PreferencesChange'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/NotificationAccount'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/offboard:
    post:
      operationId: Offboard
      tags: [offboarding]
      summary: Bans people permanently, and revokes everything that acts for them
      description: 'The caller must outrank each person, so only OffboardMember can offboard an owner. Either all of the people are offboarded, or none is. Memberships and roles count again if the ban is lifted within 30 days. Repeating the call is harmless. Caller: moderator. Maximum body: 16 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/OffboardRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Offboarding'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/read:
    post:
      operationId: MarkRead
      tags: [readstate]
      summary: Moves read positions, and skips marks that refer to anything missing or hidden
      description: 'An API token also needs the scope messages:read. Caller: member. Maximum body: 64 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:write']}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/ReadUpdate'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/ReadResult'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/repositories/{owner}/{repo}:
    get:
      operationId: GetRepository
      tags: [repository]
      summary: Returns a repository's branches and tags
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['repos:read']}]
      parameters:
        - name: owner
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - {name: repo, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Repository'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/repositories/{owner}/{repo}/commits:
    get:
      operationId: ListCommits
      tags: [repository]
      summary: Returns up to 50 commits, newest first
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['repos:read']}]
      parameters:
        - name: owner
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - {name: repo, in: path, required: true, schema: {type: string}}
        - name: ref
          in: query
          description: ref is a branch, a tag, a full ref name, or 7 to 40 hex digits of a commit's ID. The default is the default branch.
          schema: {type: string}
        - name: path
          in: query
          description: path is relative to the repository's root, which is the default.
          schema: {type: string}
        - name: skip
          in: query
          description: skip is Next of the previous page. Use a commit's ID as ref, so that a push cannot shift the pages.
          schema: {type: integer}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/CommitPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/repositories/{owner}/{repo}/contents:
    get:
      operationId: GetRepositoryContents
      tags: [repository]
      summary: Returns a directory or a file
      description: 'It follows symbolic links only to a README. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['repos:read']}]
      parameters:
        - name: owner
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - {name: repo, in: path, required: true, schema: {type: string}}
        - name: ref
          in: query
          description: ref is a branch, a tag, a full ref name, or 7 to 40 hex digits of a commit's ID. The default is the default branch.
          schema: {type: string}
        - name: path
          in: query
          description: path is relative to the repository's root, which is the default.
          schema: {type: string}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Contents'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/repositories/{owner}/{repo}/diff:
    get:
      operationId: GetDiff
      tags: [repository]
      summary: Returns the changes of one commit, or what merging a branch would change in a base
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['repos:read']}]
      parameters:
        - name: owner
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - {name: repo, in: path, required: true, schema: {type: string}}
        - {name: head, in: query, schema: {type: string}}
        - name: base
          in: query
          description: base selects what merging head would change in it. Without it, head is compared with its first parent.
          schema: {type: string}
        - name: path
          in: query
          description: path limits the diff to up to 10 files or directories. One file may then fill the whole response.
          schema: {items: {type: string}, type: array}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Diff'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/repositories/{owner}/{repo}/dropped:
    get:
      operationId: ListDroppedCommits
      tags: [repository_dropped]
      summary: Returns what branches and tags pointed to before a push forced or deleted them, newest first and 50 at a time
      description: 'The relay keeps those commits and their history for at least 30 days. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['repos:write']}]
      parameters:
        - name: owner
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - {name: repo, in: path, required: true, schema: {type: string}}
        - name: skip
          in: query
          description: skip is Next of the previous page.
          schema: {type: integer}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/DroppedPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/repositories/{owner}/{repo}/merge:
    post:
      operationId: MergeBranch
      tags: [repository]
      summary: Makes the change that the caller has reviewed
      description: 'It is a push by the caller to the base branch, so the protection rules apply. It fails with the code conflict if the branch has moved, if the merge would now make another change, or if files conflict. Repeating a merge has no effect. A turn''s credential cannot merge. Caller: member. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['repos:write']}]
      parameters:
        - name: owner
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - {name: repo, in: path, required: true, schema: {type: string}}
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/MergeRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Merge'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/repositories/{owner}/{repo}/recover:
    post:
      operationId: RecoverCommit
      tags: [repository_dropped]
      summary: Creates a branch at a dropped commit, or at one of its ancestors
      description: 'It is a push by the caller, so the protection rules apply. It fails with the code conflict if the branch exists and has another commit. Caller: member. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['repos:write']}]
      parameters:
        - name: owner
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - {name: repo, in: path, required: true, schema: {type: string}}
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/RecoverRequest'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/RecoveredCommit'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/scim:
    get:
      operationId: GetProvisioning
      tags: [group]
      summary: Reports how many provisioned users match a signed-in person
      description: 'Caller: owner.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/Provisioning'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/session:
    delete:
      operationId: EndSession
      tags: [session]
      summary: Signs the calling session out
      description: 'Unlike RevokeToken, it keeps the API tokens, agents and sessions that this session created. Caller: any key.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: StartSession
      tags: [session]
      summary: Exchanges one signature for a session
      description: 'A session cannot start another. Caller: member. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/SessionRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Token'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/settings:
    get:
      operationId: GetSettings
      tags: [settings]
      summary: Returns the settings that the caller may see
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/SettingsView'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: UpdateSettings
      tags: [settings]
      summary: Changes the settings in the body, and keeps the others
      description: 'If the caller may not change one of them, it changes none. Caller: moderator. Maximum body: 128 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Settings'}}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/SettingsView'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/sign-in:
    get:
      operationId: GetSignIn
      tags: [signin]
      summary: Tells how to sign in
      description: 'Caller: anyone.'
      security: []
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/SignInInfo'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/sign-in/callback: {description: Not for generated clients. See http-api.md.}
  /api/sign-in/finish:
    post:
      operationId: FinishSignIn
      tags: [signin]
      summary: Redeems the provider's code
      description: 'Caller: any key. Maximum body: 16 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/SignInFinish'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/SignInFinished'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/sign-in/impact:
    get:
      operationId: GetSignInImpact
      tags: [signin]
      summary: Counts the people whom a change of the provider's settings would affect
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/SignInImpact'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/sign-in/link:
    get:
      operationId: GetAccountLink
      tags: [signin]
      summary: Tells whether the caller can link their key to a company account
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/AccountLink'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/sign-in/logout: {description: Not for generated clients. See http-api.md.}
  /api/sign-in/people:
    get:
      operationId: ListPeople
      tags: [signin]
      summary: Lists a page of the people who have signed in
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: after
          in: query
          description: after is the previous page's Next.
          schema: {type: string}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/People'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/sign-in/provider:
    delete:
      operationId: RemoveProvider
      tags: [signin]
      summary: Disconnects the provider
      description: 'Caller: owner.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: GetProvider
      tags: [signin]
      summary: Returns the provider's settings
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Provider'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: SetProvider
      tags: [signin]
      summary: Connects a provider or replaces its settings
      description: 'Caller: owner. Maximum body: 64 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Provider'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Provider'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/sign-in/start:
    post:
      operationId: StartSignIn
      tags: [signin]
      summary: Returns the provider's page
      description: 'Caller: any key. Maximum body: 16 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/SignInStart'}}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/SignInStarted'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/sign-in/test/callback: {description: Not for generated clients. See http-api.md.}
  /api/sign-in/test/finish:
    post:
      operationId: FinishSignInTest
      tags: [signin_trial]
      summary: Redeems the provider's code, renews the result once, and reports on both
      description: 'Caller: owner. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/SignInTestFinish'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/SignInReport'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/sign-in/test/start:
    post:
      operationId: StartSignInTest
      tags: [signin_trial]
      summary: Returns the provider's page
      description: 'Caller: owner.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/SignInTest'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/tokens:
    delete:
      operationId: RevokeTokens
      tags: [token]
      summary: Is like RevokeToken for all of a user's credentials, except the caller's own session
      description: 'A session always needs a recent sign-in for it. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: issuer
          in: query
          description: issuer defaults to the caller. Only owners and admins may name another user, and they do not see the tokens' channels.
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: ListTokens
      tags: [token]
      summary: Lists a user's unexpired API tokens and sessions, oldest first
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: issuer
          in: query
          description: issuer defaults to the caller. Only owners and admins may name another user, and they do not see the tokens' channels.
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/TokenList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: CreateToken
      tags: [token]
      summary: Creates an API token
      description: 'The secret in the response cannot be retrieved later. Caller: member. Maximum body: 8 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/TokenRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Token'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/tokens/{id}:
    delete:
      operationId: RevokeToken
      tags: [token]
      summary: Revokes a credential immediately, with the credentials, push devices and agents that it made, and suspends its other delegations
      description: 'The caller must be its issuer, an owner or an admin. A session needs a recent sign-in to revoke another person''s credential, another session or an agent. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: id, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/transfers:
    get:
      operationId: ListTransfers
      tags: [identity]
      summary: Lists up to 500 transfers that wait for another moderator, newest first
      description: 'To approve one, send the same kind 9035 request. Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/TransferList'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/transfers/{pubkey}:
    delete:
      operationId: WithdrawTransfer
      tags: [identity]
      summary: Withdraws the caller's own approval of a key's transfer, if there is one
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: pubkey
          in: path
          required: true
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/turn-approvals:
    post:
      operationId: RequestApproval
      tags: [turn]
      summary: Asks the agent's owner about a tool that runs outside the relay
      description: 'Caller: member. Maximum body: 128 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:write']}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/ToolApprovalRequest'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/TurnApproval'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/turn-approvals/push:
    post:
      operationId: RequestPushApproval
      tags: [turn]
      summary: Asks the agent's owner to let the turn push its branch to a repository outside the thread's channel
      description: 'Repeating it returns the same approval. Caller: member. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['repos:write']}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/PushApprovalRequest'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/TurnApproval'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/turn-approvals/{id}:
    get:
      operationId: AwaitApproval
      tags: [turn]
      summary: Returns an approval once it is decided, or after MaxTurnWait
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:write']}]
      parameters:
        - name: id
          in: path
          required: true
          description: id is the id of a TurnApproval, or the id of an event that the relay holds for approval.
          schema: {type: string}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/TurnApproval'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/turns:
    post:
      operationId: ClaimTurn
      tags: [turn]
      summary: Starts the agent's next turn
      description: 'It waits up to MaxTurnWait for one. Caller: member. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: [agent]}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/AgentHost'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/TurnClaim'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/turns/{turn}/finish:
    post:
      operationId: FinishTurn
      tags: [turn]
      summary: Posts the reply and revokes the turn's credential
      description: 'Repeating it has no effect. Caller: member. Maximum body: 512 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: [agent]}]
      parameters: [{name: turn, in: path, required: true, schema: {type: string}}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/TurnResult'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/turns/{turn}/output:
    get:
      operationId: GetTurnOutput
      tags: [turn]
      summary: Returns a turn's steps with their output, for 7 days after its prompt
      description: 'The caller must be the asker or the agent''s owner, and able to read the thread. The output is gone once the reply is deleted, or the thread has a reader who may not read all that the turn could. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: turn, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/TurnProgress'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/turns/{turn}/progress:
    post:
      operationId: RenewTurn
      tags: [turn]
      summary: Extends a turn by TurnLease, and records its progress
      description: 'Caller: member. Maximum body: 512 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: [agent]}]
      parameters: [{name: turn, in: path, required: true, schema: {type: string}}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/TurnRenewal'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/TurnOrder'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/turns/{turn}/release:
    post:
      operationId: ReleaseTurn
      tags: [turn]
      summary: Releases a turn's lease without a reply, so that the next claim starts the turn again
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: [agent]}]
      parameters: [{name: turn, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/turns/{turn}/remote:
    post:
      operationId: UseRemote
      tags: [turn]
      summary: Asks whether a turn may fetch or push a repository on a Git host, which the harness has granted to the turn's channel
      description: 'The rules for the channel''s own repositories apply. Once the turn may fetch, the relay stops the turn if it loses that right, so the harness need not ask again. The harness must ask before each push, which the relay audits. Caller: member. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: [agent]}]
      parameters: [{name: turn, in: path, required: true, schema: {type: string}}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/RemoteUse'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/turns/{turn}/stop:
    post:
      operationId: StopTurn
      tags: [turn]
      summary: Stops a turn that has started
      description: 'The caller must be the asker or the agent''s owner. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters: [{name: turn, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/unread:
    get:
      operationId: GetUnread
      tags: [readstate]
      summary: Summarizes what the caller has not read
      description: 'For an agent''s turn in a conversation of two, it summarizes what the other person has not read in the turn''s channels. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      parameters:
        - name: channel
          in: query
          description: channel holds up to 100 channel IDs. The default is all channels.
          schema: {items: {type: string}, type: array}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/UnreadSummary'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/users:
    get:
      operationId: FindUsers
      tags: [directory]
      summary: Lists all users who have access and a name, including agents, by name
      description: 'A guest finds only the users who share a channel with them. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      parameters:
        - name: q
          in: query
          description: q is any part of a channel's name, or the start of any word of a person's name. It ignores case. For people, it also ignores accents, spaces and punctuation.
          schema: {type: string}
        - name: cursor
          in: query
          description: cursor is the value of next in the previous page of the same query.
          schema: {type: string}
        - name: limit
          in: query
          description: limit is 1 to 500. The default is 100.
          schema: {type: integer}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/UserPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/webhooks:
    get:
      operationId: ListWebhooks
      tags: [webhook]
      summary: Lists a channel's webhooks
      description: 'The caller must administer the channel or the community. Without a channel, it lists all webhooks for an owner or admin of the community, 200 at a time. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - {name: channel, in: query, schema: {type: string}}
        - name: after
          in: query
          description: after is Next of the previous page.
          schema: {type: string, format: uuid}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/WebhookList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: CreateWebhook
      tags: [webhook]
      summary: Creates a URL that posts to a channel that the caller administers
      description: 'Caller: member. Maximum body: 4 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/WebhookRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Webhook'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/webhooks/{id}:
    delete:
      operationId: RevokeWebhook
      tags: [webhook]
      summary: Deletes a webhook immediately and keeps its messages
      description: 'The caller must administer its channel or the community, and need not be able to read the channel. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/webhooks/{id}/bot:
    put:
      operationId: MoveWebhook
      tags: [bot]
      summary: Makes a webhook post as a bot, adds the bot to its channel, and resumes the webhook if it has stopped
      description: 'Its URL and threads stay. The caller must be an owner or admin of the channel. Caller: member. Maximum body: 1 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/WebhookMove'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/webhooks/{id}/secret:
    post:
      operationId: RotateWebhook
      tags: [webhook]
      summary: Replaces a webhook's secret, and keeps its threads
      description: 'The caller must administer the channel, and becomes the creator unless that is a bot. For a bot''s webhook, an admin of the community who can read the channel will do. A session needs a recent sign-in. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Webhook'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /api/workflow-statuses:
    get:
      operationId: ListWorkflowStatuses
      tags: [workflow]
      summary: Says whether and when workflows run
      description: 'It omits those that are missing or hidden. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: query
          description: id selects up to 100 workflows.
          schema: {items: {type: string}, type: array}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/WorkflowStatusList'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /assets/{file}:
    description: Not for generated clients. See http-api.md.
    parameters: [{name: file, in: path, required: true, schema: {type: string}}]
  /audit/checkpoint:
    get:
      operationId: GetAuditCheckpoint
      tags: [audit]
      summary: Returns the latest signed checkpoint
      description: 'Caller: member. Also served on the operator hosts.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['audit:read']}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/AuditCheckpoint'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /audit/entries:
    get:
      operationId: ListAuditEntries
      tags: [audit]
      summary: Lists a page of entries
      description: 'Caller: moderator. Also served on the operator hosts.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['audit:read']}]
      parameters:
        - name: from
          in: query
          description: from is the first sequence number.
          schema: {type: integer}
        - name: to
          in: query
          description: to is the sequence number after the last. The default is the log's size.
          schema: {type: integer}
        - name: cursor
          in: query
          description: cursor is the previous page's Next.
          schema: {type: integer}
        - name: limit
          in: query
          description: limit is 1 to 5,000. The default is 100.
          schema: {type: integer}
        - name: order
          in: query
          description: order is asc, which is the default, or desc.
          schema: {type: string}
        - {name: action, in: query, schema: {type: string}}
        - name: exclude
          in: query
          description: exclude lists up to 16 actions, separated by commas.
          schema: {type: string}
        - name: actor
          in: query
          description: actor is a public key, in hex or npub form.
          schema: {type: string}
        - {name: object, in: query, schema: {type: string}}
        - {name: channel, in: query, schema: {type: string}}
        - {name: since, in: query, schema: {type: string, format: date-time}}
        - {name: until, in: query, schema: {type: string, format: date-time}}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/AuditPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /audit/proof:
    get:
      operationId: GetAuditProof
      tags: [audit]
      summary: Proves that an entry is in the log, or that the log has only grown (RFC 6962)
      description: 'Caller: member. Also served on the operator hosts.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['audit:read']}]
      parameters:
        - name: size
          in: query
          description: size is the size of the tree.
          schema: {type: integer}
        - name: seq
          in: query
          description: seq selects the inclusion proof of an entry.
          schema: {type: integer}
        - name: old_size
          in: query
          description: old_size selects the consistency proof from an earlier tree.
          schema: {type: integer}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/AuditProof'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /count:
    post:
      operationId: CountEvents
      tags: [events]
      summary: Counts stored events (NIP-45)
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      requestBody:
        content:
          application/json:
            schema: {items: {additionalProperties: true, type: object}, type: array}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Count'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /events:
    post:
      operationId: PublishEvent
      tags: [events]
      summary: Publishes an event
      description: 'A rejection is an error with the text of the OK message, except that a conflict, such as a repeated reaction, gets status 200. Caller: publisher.'
      security:
        - {nip98: []}
        - {apiToken: [account]}
        - {apiToken: ['messages:write']}
        - {apiToken: [bot]}
      parameters:
        - name: Idempotency-Key
          in: header
          description: For 3 days, a request with the same value and the same token or webhook posts no second message.
          schema: {type: string}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Submission'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Published'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /git/{owner}/{repo}:
    description: Not for generated clients. See http-api.md.
    parameters:
      - {name: owner, in: path, required: true, schema: {type: string}}
      - {name: repo, in: path, required: true, schema: {type: string}}
  /git/{owner}/{repo}/git-receive-pack:
    description: Not for generated clients. See http-api.md.
    parameters:
      - {name: owner, in: path, required: true, schema: {type: string}}
      - {name: repo, in: path, required: true, schema: {type: string}}
  /git/{owner}/{repo}/git-upload-pack:
    description: Not for generated clients. See http-api.md.
    parameters:
      - {name: owner, in: path, required: true, schema: {type: string}}
      - {name: repo, in: path, required: true, schema: {type: string}}
  /git/{owner}/{repo}/info/refs:
    description: Not for generated clients. See http-api.md.
    parameters:
      - {name: owner, in: path, required: true, schema: {type: string}}
      - {name: repo, in: path, required: true, schema: {type: string}}
  /hooks/{id}:
    post:
      operationId: TriggerWorkflow
      tags: [workflow]
      summary: Starts a run with any body
      description: 'The secret is in the header X-Webhook-Secret or in the parameter secret. Caller: holder of the secret.'
      security: []
      parameters: [{name: id, in: path, required: true, schema: {type: string}}]
      requestBody:
        content:
          application/json: {schema: {additionalProperties: true, type: object}}
        required: true
      responses:
        "202":
          content: {application/json: {schema: {$ref: '#/components/schemas/Triggered'}}}
          description: Accepted
        default: {$ref: '#/components/responses/Error'}
  /huddle/{channel}/audio:
    description: Not for generated clients. See http-api.md.
    parameters: [{name: channel, in: path, required: true, schema: {type: string}}]
  /info:
    get:
      operationId: GetInfo
      tags: [relay]
      summary: Returns the NIP-11 document
      description: 'Caller: anyone.'
      security: []
      responses:
        "200":
          content:
            application/nostr+json: {schema: {additionalProperties: true, type: object}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /invite/{code}:
    description: Not for generated clients. See http-api.md.
    parameters: [{name: code, in: path, required: true, schema: {type: string}}]
  /list/{pubkey}:
    get:
      operationId: ListBlobs
      tags: [media]
      summary: Lists the caller's uploads, newest first (BUD-12)
      description: 'Caller: Blossom client.'
      security: [{blossom: []}, {apiToken: [account]}, {apiToken: ['files:read']}]
      parameters:
        - name: cursor
          in: query
          description: cursor is the hash of the previous page's last file.
          schema: {type: string}
        - {name: limit, in: query, schema: {type: integer}}
        - name: since
          in: query
          description: since and until are in Unix seconds.
          schema: {type: integer}
        - {name: until, in: query, schema: {type: integer}}
        - {name: pubkey, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          content:
            application/json:
              schema: {items: {$ref: '#/components/schemas/Descriptor'}, type: array}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /manifest.webmanifest: {description: Not for generated clients. See http-api.md.}
  /mcp: {description: Not for generated clients. See http-api.md.}
  /media:
    head:
      operationId: CheckMediaUpload
      tags: [media]
      summary: Reports whether an upload of media would be accepted (BUD-05)
      description: 'Caller: Blossom client.'
      security: [{blossom: []}, {apiToken: [account]}, {apiToken: ['files:write']}]
      responses:
        "200": {description: OK}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: UploadMedia
      tags: [media]
      summary: Stores an image or video without its metadata (BUD-05)
      description: 'Caller: Blossom client.'
      security:
        - {blossom: []}
        - {apiToken: [account]}
        - {apiToken: ['files:write']}
        - {apiToken: [bot]}
      requestBody:
        content: {application/octet-stream: {schema: {format: binary, type: string}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Descriptor'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /media/upload:
    put:
      operationId: UploadBuzzMedia
      tags: [media]
      summary: Stores media at the path that Buzz's clients use
      description: 'Caller: Blossom client.'
      security: [{blossom: []}, {apiToken: [account]}, {apiToken: ['files:write']}]
      requestBody:
        content: {application/octet-stream: {schema: {format: binary, type: string}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Descriptor'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /media/{blob}:
    get:
      operationId: DownloadBuzzBlob
      tags: [media]
      summary: Returns a file at the path that Buzz's clients use
      description: 'Caller: Blossom client.'
      security: [{blossom: []}, {apiToken: [account]}, {apiToken: ['files:read']}]
      parameters: [{name: blob, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content: {application/octet-stream: {schema: {format: binary, type: string}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /mirror:
    put:
      operationId: MirrorBlob
      tags: [media]
      summary: Copies a file from another server (BUD-04)
      description: 'Caller: Blossom client.'
      security: [{blossom: []}, {apiToken: [account]}, {apiToken: ['files:write']}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/MirrorRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Descriptor'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /moderation/audit:
    get:
      operationId: ListModerationActions
      tags: [moderation]
      summary: Lists the moderation log, newest first
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: limit
          in: query
          description: limit is 1 to 500. The default is 100.
          schema: {type: integer}
      responses:
        "200":
          content:
            application/json:
              schema: {items: {$ref: '#/components/schemas/ModerationAction'}, type: array}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /moderation/reports:
    get:
      operationId: ListReports
      tags: [moderation]
      summary: Lists reports (NIP-56), newest first
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: limit
          in: query
          description: limit is 1 to 500. The default is 100.
          schema: {type: integer}
        - name: status
          in: query
          description: status is open, resolved, dismissed or escalated. The default is all.
          schema: {type: string}
      responses:
        "200":
          content:
            application/json: {schema: {items: {$ref: '#/components/schemas/Report'}, type: array}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /moderation/restricted:
    get:
      operationId: ListRestrictions
      tags: [moderation]
      summary: Lists the active bans and timeouts, newest first
      description: 'Caller: moderator.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: limit
          in: query
          description: limit is 1 to 500. The default is 100.
          schema: {type: integer}
      responses:
        "200":
          content:
            application/json:
              schema: {items: {$ref: '#/components/schemas/Restriction'}, type: array}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /oauth/authorize: {description: Not for generated clients. See http-api.md.}
  /oauth/device: {description: Not for generated clients. See http-api.md.}
  /oauth/register: {description: Not for generated clients. See http-api.md.}
  /oauth/revoke: {description: Not for generated clients. See http-api.md.}
  /oauth/token: {description: Not for generated clients. See http-api.md.}
  /operator/clock/confirm:
    post:
      operationId: ConfirmClock
      tags: [clock]
      summary: Makes the database's clock the time by which the relay deletes old data
      description: 'Call it after the relay was off for long. It fails with status 400 if that clock does not show the given date in any time zone. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/ClockConfirmation'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities:
    get:
      operationId: ListOwnedCommunities
      tags: [operator]
      summary: Lists an owner's oldest 1,000 communities
      description: 'Caller: operator.'
      security: [{nip98: []}]
      parameters: [{name: owner_pubkey, in: query, schema: {type: string}}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/OwnedCommunities'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: CreateCommunity
      tags: [operator]
      summary: Creates a community
      description: 'If the hostname already has a community, it replaces that community''s owner instead, unless create_only or keep_owner is set. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/CommunityRequest'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/CreatedCommunity'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/aliases:
    delete:
      operationId: RemoveAlias
      tags: [operator]
      summary: Removes a hostname, and closes the connections that use it
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/AliasRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Alias'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: AddAlias
      tags: [operator]
      summary: Adds a hostname to a community
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/AliasRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Alias'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/all:
    get:
      operationId: ListCommunities
      tags: [operator]
      summary: Lists a page of all communities, oldest first
      description: 'Caller: operator.'
      security: [{nip98: []}]
      parameters:
        - name: cursor
          in: query
          description: cursor is the previous page's Next.
          schema: {type: string}
        - name: limit
          in: query
          description: limit is capped at the default, which is 100 communities or 1,000 members.
          schema: {type: integer}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/CommunityPage'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/archive:
    post:
      operationId: ArchiveCommunity
      tags: [operator]
      summary: Takes a community offline and keeps its data
      description: 'If the gateways cannot be told, it fails with status 503 although the change is committed. Repeat it to tell them. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/OwnedRef'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Archived'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/availability:
    get:
      operationId: CheckHost
      tags: [operator]
      summary: Reports whether a community can be created for a hostname
      description: 'Caller: operator.'
      security: [{nip98: []}]
      parameters: [{name: host, in: query, schema: {type: string}}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/Availability'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/declaration:
    put:
      operationId: ApplyDeclaration
      tags: [declaration]
      summary: Makes communities match a declaration, and creates those that are missing
      description: 'A declared setting cannot be changed in any other way. The declaration replaces the relay''s previous declaration: a setting that is no longer declared keeps its value, and can be changed again. Applying the same declaration twice changes nothing. An invalid declaration is an error. A conflict with stored data is not: the result reports it. Caller: operator. Maximum body: 1024 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Declaration'}}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/AppliedDeclaration'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/delete:
    post:
      operationId: DeleteCommunity
      tags: [operator]
      summary: Starts deleting an archived community
      description: 'Repeat it to see the progress. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/DeletionRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Deletion'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/erasure:
    get:
      operationId: GetErasure
      tags: [personal_data]
      summary: Counts what an erasure would delete or has yet to delete
      description: 'It changes nothing. Caller: operator.'
      security: [{nip98: []}]
      parameters:
        - {name: host, in: query, schema: {type: string}}
        - name: pubkey
          in: query
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Erasure'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: ErasePerson
      tags: [personal_data]
      summary: Offboards a person and hides their events and files at once
      description: 'The services then delete the person''s data in the background. Repeating the operation does no harm. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/PersonRef'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/export/account:
    get:
      operationId: ExportAccount
      tags: [personal_data]
      summary: Returns a person's keys and account
      description: 'Pass each key to ExportEvents and ExportFiles. Caller: operator.'
      security: [{nip98: []}]
      parameters:
        - {name: host, in: query, schema: {type: string}}
        - name: pubkey
          in: query
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/AccountExport'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/export/events:
    get:
      operationId: ExportEvents
      tags: [personal_data]
      summary: Returns a page of a key's events, oldest first, with the messages that the relay signed for the key's assistants and API tokens
      description: 'It omits reposts that contain the reposted event (NIP-18). Caller: operator.'
      security: [{nip98: []}]
      parameters:
        - {name: host, in: query, schema: {type: string}}
        - name: pubkey
          in: query
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - name: after
          in: query
          description: after is the previous page's Next.
          schema: {type: integer}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/EventExportPage'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/export/files:
    get:
      operationId: ExportFiles
      tags: [personal_data]
      summary: Returns up to 4 MiB of one of a key's uploads
      description: 'The newest upload comes first. Caller: operator.'
      security: [{nip98: []}]
      parameters:
        - name: community_id
          in: query
          description: community_id comes from AccountExport.
          schema: {type: string}
        - name: pubkey
          in: query
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - name: after
          in: query
          description: after is the hash of the previous file.
          schema: {type: string, pattern: '^[0-9a-f]{64}$'}
        - name: offset
          in: query
          description: offset is the number of bytes that the caller already has of the file.
          schema: {type: integer}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/FileExportChunk'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/hold:
    get:
      operationId: ExportHold
      tags: [identity]
      summary: Returns a page of a community's events in commit order, including private events and the events that a legal hold has kept
      description: 'Each call is audited. Caller: operator.'
      security: [{nip98: []}]
      parameters:
        - {name: host, in: query, schema: {type: string}}
        - name: after
          in: query
          description: after is the previous page's next.
          schema: {type: integer}
        - name: deleted
          in: query
          description: deleted selects only the events that the hold has kept.
          schema: {type: boolean}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/HoldPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/members:
    delete:
      operationId: RemoveCommunityMember
      tags: [operator]
      summary: Removes a key from a community and its channels
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/MemberRef'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Removal'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: ListCommunityMembers
      tags: [operator]
      summary: Lists a page of a community's members, by public key
      description: 'Caller: operator.'
      security: [{nip98: []}]
      parameters:
        - {name: host, in: query, schema: {type: string}}
        - name: cursor
          in: query
          description: cursor is the previous page's Next.
          schema: {type: string}
        - name: limit
          in: query
          description: limit is capped at the default, which is 100 communities or 1,000 members.
          schema: {type: integer}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/MemberPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: PutCommunityMember
      tags: [operator]
      summary: Adds a member or changes a member's role
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/MemberRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/move-accounts:
    post:
      operationId: MoveAccounts
      tags: [signin_move]
      summary: Gives company accounts another issuer, before or after the community changes to it
      description: 'People keep their keys, bans and deactivations, and are signed out. It commits 25 accounts at a time, so repeat a call that fails. The gateway waits for it for only a minute. Caller: operator. Maximum body: 8192 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/AccountMove'}}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/MovedAccounts'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/offboard:
    post:
      operationId: OffboardMember
      tags: [offboarding]
      summary: Is Offboard for operators, who can offboard anyone
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/OffboardMemberRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Offboarding'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/operator-key:
    put:
      operationId: SetOperatorKey
      tags: [offboarding]
      summary: Names the all-in-one's current operator key
      description: 'If the community was created for another operator key, the current key takes over that key''s role and channels, and that key is removed. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/MemberRef'}}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/OperatorKeyChange'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/owner-invite:
    post:
      operationId: InviteOwner
      tags: [operator]
      summary: Creates a single-use invite for the owner role, and revokes the previous owner invite
      description: 'Claiming it closes an open community that has no owner and no name, unless its access is declared. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/CommunityRef'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/OwnerInvite'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/ownerless:
    get:
      operationId: ListOwnerlessChannels
      tags: [ownerless]
      summary: Lists the channels that have no owner with access, by ID
      description: 'A page has up to 1,000. Caller: operator.'
      security: [{nip98: []}]
      parameters:
        - {name: host, in: query, schema: {type: string}}
        - name: cursor
          in: query
          description: cursor is the previous page's Next.
          schema: {type: string}
        - name: limit
          in: query
          description: limit is capped at the default, which is 100 communities or 1,000 members.
          schema: {type: integer}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/OwnerlessPage'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/ownerless/appoint:
    post:
      operationId: AppointChannelOwner
      tags: [ownerless]
      summary: Gives a channel that has no owner with access a new one, who can then read its history
      description: 'The channel gets a notice. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Appointment'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/ownerless/delete:
    post:
      operationId: DeleteOwnerlessChannel
      tags: [ownerless]
      summary: Deletes a channel that has no owner with access, as its owner could
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/OwnerlessRef'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/reconnect:
    post:
      operationId: ReconnectClients
      tags: [operator]
      summary: Asks a community's clients to connect again
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/CommunityRef'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/reindex:
    get:
      operationId: GetReindex
      tags: [operator]
      summary: Returns the progress of a rebuild
      description: 'Caller: operator.'
      security: [{nip98: []}]
      parameters: [{name: host, in: query, schema: {type: string}}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/ReindexProgress'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: StartReindex
      tags: [operator]
      summary: Rebuilds a community's search index in the background
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/HostRequest'}}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/ReindexStarted'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/reinstate:
    post:
      operationId: ReinstateMember
      tags: [offboarding]
      summary: Lifts a person's ban and reactivates their company account
      description: 'It is the way back for an owner who is locked out. The person''s former secrets and automations stay revoked. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/ReinstateRequest'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/Reinstatement'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/release:
    post:
      operationId: ReleaseHost
      tags: [operator]
      summary: Makes a deleted community's hostname available for reuse
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/HostRequest'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Released'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/rename:
    post:
      operationId: RenameCommunity
      tags: [operator]
      summary: Changes a community's primary hostname, and keeps the previous one as an alias
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/RenameRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Renamed'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/retention:
    get:
      operationId: GetRetention
      tags: [operator]
      summary: Returns the retention periods of a community and its channels
      description: 'Caller: operator.'
      security: [{nip98: []}]
      parameters: [{name: host, in: query, schema: {type: string}}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Retention'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: SetChannelRetention
      tags: [operator]
      summary: Gives a channel its own retention period
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/RetentionChange'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Retention'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/retention/preview:
    post:
      operationId: PreviewRetention
      tags: [operator]
      summary: Counts what a policy would delete, and changes nothing
      description: 'It reads all of the community''s events, and the gateway waits for it for only a minute. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/RetentionChange'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Retention'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/settings:
    get:
      operationId: GetCommunitySettings
      tags: [operator]
      summary: Returns a community's settings
      description: 'Caller: operator.'
      security: [{nip98: []}]
      parameters: [{name: host, in: query, schema: {type: string}}]
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/SettingsView'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: UpdateCommunitySettings
      tags: [operator]
      summary: Changes any of a community's settings
      description: 'The owner''s limits do not apply. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      parameters: [{name: host, in: query, schema: {type: string}}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/HostSettings'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/SettingsView'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/transfer:
    post:
      operationId: TransferCommunity
      tags: [operator]
      summary: Changes a community's owner
      description: 'The previous owner becomes a member. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/TransferRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Transferred'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/trash:
    get:
      operationId: ListTrash
      tags: [trash]
      summary: Returns a page of what can be restored, with the latest deletion first
      description: 'Caller: operator.'
      security: [{nip98: []}]
      parameters:
        - {name: host, in: query, schema: {type: string}}
        - name: cursor
          in: query
          description: cursor is the previous page's next.
          schema: {type: string}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/TrashPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/trash/erase:
    post:
      operationId: EraseTrash
      tags: [trash]
      summary: Erases one item early
      description: 'The status is 404 if the item is not in the trash, and 403 under a legal hold. A file need not be in the trash, and its hash stays blocked. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/TrashRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/TrashErased'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/trash/restore:
    post:
      operationId: RestoreTrash
      tags: [trash]
      summary: Brings one item back
      description: 'The status is 404 if the item is not in the trash. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/TrashRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Restored'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/communities/unarchive:
    post:
      operationId: UnarchiveCommunity
      tags: [operator]
      summary: Brings an archived community back online
      description: 'Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/OwnedRef'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Archived'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/status:
    get:
      operationId: GetStatus
      tags: [operator]
      summary: Returns the state of all replicas that are connected to NATS
      description: 'It takes 0.5 to 8 seconds. Caller: operator.'
      security: [{nip98: []}]
      parameters:
        - name: diagnose
          in: query
          description: diagnose adds the findings of "apiary doctor".
          schema: {type: boolean}
      responses:
        "200":
          content: {application/json: {schema: {type: object}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /operator/test-email:
    post:
      operationId: SendTestEmail
      tags: [operator]
      summary: Makes each workflow replica send an email
      description: 'It returns the status with its findings. Caller: operator. Maximum body: 128 KiB.'
      security: [{nip98: []}]
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/TestEmail'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {type: object}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /pair: {description: Not for generated clients. See http-api.md.}
  /privacy: {description: Not for generated clients. See http-api.md.}
  /query:
    post:
      operationId: QueryEvents
      tags: [events]
      summary: Returns stored events
      description: 'Plain filters run together, as in a REQ. The results of each filter with extensions follow, in order. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      requestBody:
        content:
          application/json:
            schema: {items: {additionalProperties: true, type: object}, type: array}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {items: {$ref: '#/components/schemas/Event'}, type: array}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /report:
    put:
      operationId: ReportBlob
      tags: [media]
      summary: Puts a kind 1984 report in the moderation queue (BUD-09)
      description: 'The event''s signature identifies the reporter. Caller: anyone. Maximum body: 16 KiB.'
      security: []
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Event'}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /scim/v2/{path}:
    description: Not for generated clients. See http-api.md.
    parameters: [{name: path, in: path, required: true, schema: {type: string}}]
  /search:
    post:
      operationId: SearchText
      tags: [events]
      summary: Returns a page of full-text matches with highlighted snippets
      description: 'Caller: member. Maximum body: 16 KiB.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['messages:read']}]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/SearchRequest'}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/SearchPage'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /slack/api/{method}:
    description: Not for generated clients. See http-api.md.
    parameters: [{name: method, in: path, required: true, schema: {type: string}}]
  /slack/upload/{secret}:
    description: Not for generated clients. See http-api.md.
    parameters: [{name: secret, in: path, required: true, schema: {type: string}}]
  /sw.js: {description: Not for generated clients. See http-api.md.}
  /terms: {description: Not for generated clients. See http-api.md.}
  /unsubscribe/{token}:
    description: Not for generated clients. See http-api.md.
    parameters: [{name: token, in: path, required: true, schema: {type: string}}]
  /upload:
    head:
      operationId: CheckUpload
      tags: [media]
      summary: Reports whether an upload would be accepted (BUD-06)
      description: 'Caller: Blossom client.'
      security: [{blossom: []}, {apiToken: [account]}, {apiToken: ['files:write']}]
      responses:
        "200": {description: OK}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: UploadBlob
      tags: [media]
      summary: Stores a file unchanged (BUD-02)
      description: 'Caller: Blossom client.'
      security:
        - {blossom: []}
        - {apiToken: [account]}
        - {apiToken: ['files:write']}
        - {apiToken: [bot]}
      requestBody:
        content: {application/octet-stream: {schema: {format: binary, type: string}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Descriptor'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /webhooks/{id}:
    post:
      operationId: PostWebhook
      tags: [webhook]
      summary: Posts a message
      description: 'The secret, or a signature with it, is in a header. Caller: holder of the secret.'
      security: []
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - name: Idempotency-Key
          in: header
          description: For 3 days, a request with the same value and the same token or webhook posts no second message.
          schema: {type: string}
      requestBody:
        content:
          application/json: {schema: {additionalProperties: true, type: object}}
        required: true
      responses:
        "200": {content: {text/plain: {schema: {type: string}}}, description: OK}
        default: {$ref: '#/components/responses/Error'}
  /webhooks/{id}/hooks/{secret}:
    post:
      operationId: PostMattermostWebhook
      tags: [webhook]
      summary: Posts a message whose text is Markdown, as for Mattermost
      description: 'Its senders add /hooks/ and the secret to a base URL. Caller: holder of the secret.'
      security: []
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - {name: secret, in: path, required: true, schema: {type: string}}
        - name: Idempotency-Key
          in: header
          description: For 3 days, a request with the same value and the same token or webhook posts no second message.
          schema: {type: string}
      requestBody:
        content:
          application/json: {schema: {additionalProperties: true, type: object}}
        required: true
      responses:
        "200": {content: {text/plain: {schema: {type: string}}}, description: OK}
        default: {$ref: '#/components/responses/Error'}
  /webhooks/{id}/{secret}:
    post:
      operationId: PostWebhookWithSecret
      tags: [webhook]
      summary: Posts a message with the secret in the URL, as for Slack
      description: 'Caller: holder of the secret.'
      security: []
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - {name: secret, in: path, required: true, schema: {type: string}}
        - name: Idempotency-Key
          in: header
          description: For 3 days, a request with the same value and the same token or webhook posts no second message.
          schema: {type: string}
      requestBody:
        content:
          application/json: {schema: {additionalProperties: true, type: object}}
        required: true
      responses:
        "200": {content: {text/plain: {schema: {type: string}}}, description: OK}
        default: {$ref: '#/components/responses/Error'}
  /workflows/validate:
    post:
      operationId: ValidateWorkflow
      tags: [workflow]
      summary: Checks a definition in YAML without saving it
      description: 'Caller: member. Maximum body: 64 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      requestBody:
        content: {application/octet-stream: {schema: {format: binary, type: string}}}
        required: true
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Validation'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /workflows/{id}:
    get:
      operationId: GetWorkflow
      tags: [workflow]
      summary: Returns a workflow's state
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/WorkflowState'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /workflows/{id}/bot:
    put:
      operationId: MoveWorkflow
      tags: [bot]
      summary: Is like MoveWebhook for a workflow, and also edits a bot's workflow
      description: 'Moving another person''s workflow deletes its stored secrets, and cancels its unfinished runs. Caller: member. Maximum body: 256 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/WorkflowMove'}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/MovedWorkflow'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /workflows/{id}/disable:
    post:
      operationId: DisableWorkflow
      tags: [workflow]
      summary: Suspends a workflow regardless of its definition
      description: 'It requires an admin of the channel or the community. The latter can disable a bot''s workflow even in a channel that they cannot read. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/WorkflowState'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /workflows/{id}/enable:
    post:
      operationId: EnableWorkflow
      tags: [workflow]
      summary: Reverses DisableWorkflow
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/WorkflowState'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /workflows/{id}/runs:
    get:
      operationId: ListRuns
      tags: [workflow]
      summary: Lists a page of a workflow's runs, and its skipped triggers
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['workflows:read']}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
        - name: limit
          in: query
          description: limit is 1 to 100. The default is 20.
          schema: {type: integer}
        - name: before
          in: query
          description: before and before_id come from the previous page's Next.
          schema: {type: string, format: date-time}
        - {name: before_id, in: query, schema: {type: string, format: uuid}}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/RunList'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /workflows/{id}/runs/{run}:
    get:
      operationId: GetRun
      tags: [workflow]
      summary: Returns one run
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['workflows:read']}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
        - name: run
          in: path
          required: true
          schema: {type: string, format: uuid}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Run'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /workflows/{id}/runs/{run}/approvals:
    get:
      operationId: ListApprovals
      tags: [workflow]
      summary: Lists the approvals of a run
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}, {apiToken: ['workflows:read']}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
        - name: run
          in: path
          required: true
          schema: {type: string, format: uuid}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/ApprovalList'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /workflows/{id}/runs/{run}/cancel:
    post:
      operationId: CancelRun
      tags: [workflow]
      summary: Cancels a run
      description: 'It requires the workflow''s owner or a channel admin. Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
        - name: run
          in: path
          required: true
          schema: {type: string, format: uuid}
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Run'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /workflows/{id}/secrets/{name}:
    delete:
      operationId: DeleteSecret
      tags: [workflow]
      summary: Deletes a secret of one of the caller's workflows
      description: 'Caller: member.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
        - {name: name, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/WorkflowState'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: SetSecret
      tags: [workflow]
      summary: Creates or replaces a secret of one of the caller's workflows
      description: 'Caller: member. Maximum body: 64 KiB.'
      security: [{nip98: []}, {apiToken: [account]}]
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, format: uuid}
        - {name: name, in: path, required: true, schema: {type: string}}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/SecretValue'}}}
        required: true
      responses:
        "200":
          content:
            application/json: {schema: {$ref: '#/components/schemas/WorkflowState'}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
  /{blob}:
    delete:
      operationId: DeleteBlob
      tags: [media]
      summary: Deletes the caller's upload (BUD-12)
      description: 'Caller: Blossom client.'
      security: [{blossom: []}, {apiToken: [account]}, {apiToken: ['files:write']}]
      parameters: [{name: blob, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: DownloadBlob
      tags: [media]
      summary: Returns a file (BUD-01)
      description: 'Caller: Blossom client.'
      security: [{blossom: []}, {apiToken: [account]}, {apiToken: ['files:read']}]
      parameters: [{name: blob, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          content: {application/octet-stream: {schema: {format: binary, type: string}}}
          description: OK
        default: {$ref: '#/components/responses/Error'}
components:
  responses:
    Error:
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
      description: An error.
  schemas:
    Access:
      type: string
      enum: [closed, open, public]
      description: |-
        Access says who can use a community.

        - `closed` admits only members.
        - `open` admits any authenticated key.
        - `public` is like open, and also serves public data to anonymous clients.
    AccountExport:
      properties:
        community_id: {type: string}
        keys:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: keys starts with the person's current key.
        account:
          $comment: Any JSON value.
          description: account has the membership, company account, channels, groups, credentials, agents and notification settings. It has no secrets. It is meant for people to read, so its fields can change.
      type: object
      required: [community_id, keys, account]
      description: AccountExport is the first part of a person's export.
    AccountLink:
      properties:
        can_link:
          type: boolean
          description: can_link is false if the key is linked, if it is the emergency key, or if there is no provider.
      type: object
      required: [can_link]
      description: AccountLink is the response of [GetAccountLink].
    AccountMove:
      properties:
        community_id: {type: string}
        host: {type: string}
        from:
          type: string
          description: from and to are different issuers, exactly as they appear in ID tokens. to need not exist.
        to: {type: string}
        same_subjects:
          type: boolean
          description: same_subjects moves every account of from, with its subject and its SCIM user.
        pairs:
          items: {$ref: '#/components/schemas/SubjectPair'}
          type: array
          description: pairs moves the accounts that it names. Their SCIM users are matched again at the next sign-in.
        dry_run: {type: boolean, description: dry_run changes nothing.}
      type: object
      required: [from, to]
      description: AccountMove selects accounts, with either SameSubjects or Pairs.
    Activity:
      properties: {active: {type: boolean}}
      type: object
      required: [active]
      description: Activity reports whether the user is using the app. An app that is in use must repeat the report every minute, and alert the user itself.
    Agent:
      properties:
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        owner: {type: string, pattern: '^[0-9a-f]{64}$'}
        name: {type: string}
        anyone:
          type: boolean
          description: anyone lets every member who is not a guest prompt the agent.
        prompters:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: prompters may prompt the agent, in addition to its owner.
        daily_tokens:
          type: integer
          description: daily_tokens limits the model's tokens per UTC day, as the harness reports them. Zero is no limit.
        instructions:
          type: string
          description: instructions are given to the model in every conversation. Whoever may prompt the agent can read them.
        token:
          type: string
          description: token is the runner credential. The relay returns it only when it creates one.
        status:
          type: string
          description: status is "offline", "idle", "working", "waiting" or "failed".
        host:
          $ref: '#/components/schemas/AgentHost'
          description: host is the latest report of the agent's harness.
        channels:
          items: {type: string}
          type: array
          description: channels are the IDs of the agent's channels that the caller can see.
        fingerprints:
          items: {type: string}
          type: array
          description: 'fingerprints contains 32 hex digits for each of channels, in the same order. Unlike a channel''s name and ID, its fingerprint never passes to another channel, so a harness grants repositories by it. The last 16 digits change when the channel becomes more visible: it becomes open or stops requiring an invitation, or it is open and its community opens.'
        waiting:
          type: integer
          description: waiting is the number of turns that have not started.
        tokens_today:
          type: integer
          description: tokens_today counts from midnight UTC. waiting and the token counts are 0 in a prompter's list.
        tokens_total: {type: integer}
      type: object
      required:
        - pubkey
        - owner
        - name
        - anyone
        - prompters
        - daily_tokens
        - status
        - host
        - channels
        - waiting
        - tokens_today
        - tokens_total
      description: Agent describes a hosted agent.
    AgentHost:
      properties:
        program:
          type: string
          description: program names the program that works on the turns, and its version, such as "codex 2.13.0".
        sandboxed:
          type: boolean
          description: sandboxed is true if each turn runs in a container of its own.
        node_access:
          type: boolean
          description: node_access is true if the owner has accepted that those containers can connect to their Kubernetes node.
        asks:
          type: boolean
          description: asks is true if the program's own tools need the owner's approval.
        max_turns:
          type: integer
          description: max_turns is the number of turns that the harness works on at once. If others than the owner may prompt the agent, one asker gets all but one of them.
      type: object
      description: AgentHost is a harness's description of itself. The relay cannot verify it.
    AgentList:
      properties: {agents: {items: {$ref: '#/components/schemas/Agent'}, type: array}}
      type: object
      required: [agents]
      description: AgentList lists agents.
    AgentRequest:
      properties:
        name: {type: string}
        anyone:
          type: boolean
          description: anyone lets every member who is not a guest prompt the agent.
        prompters:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: prompters may prompt the agent, in addition to its owner.
        daily_tokens:
          type: integer
          description: daily_tokens limits the model's tokens per UTC day, as the harness reports them. Zero is no limit.
        instructions:
          type: string
          description: instructions are given to the model in every conversation. Whoever may prompt the agent can read them.
        channels:
          items: {type: string}
          type: array
          description: channels are the IDs of channels to add it to. The caller must be allowed to add members to each.
      type: object
      required: [name, anyone, prompters, daily_tokens]
      description: AgentRequest describes an agent to create.
    AgentUpdate:
      properties:
        name: {type: string}
        anyone:
          type: boolean
          description: anyone lets every member who is not a guest prompt the agent.
        prompters:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: prompters may prompt the agent, in addition to its owner.
        daily_tokens:
          type: integer
          description: daily_tokens limits the model's tokens per UTC day, as the harness reports them. Zero is no limit.
        instructions:
          type: string
          description: instructions are given to the model in every conversation. Whoever may prompt the agent can read them.
      type: object
      required: [name, anyone, prompters, daily_tokens]
      description: AgentUpdate contains an agent's new settings.
    Alias:
      properties:
        alias: {type: string}
        status: {type: string, description: 'status is added, existed or removed.'}
      type: object
      required: [alias, status]
      description: Alias is the result of adding or removing a hostname.
    AliasRequest:
      properties:
        community_id: {type: string}
        host: {type: string}
        alias: {type: string}
      type: object
      required: [alias]
      description: AliasRequest names a hostname of a community.
    AppliedCommunity:
      properties:
        host: {type: string}
        status:
          type: string
          description: status is created, renamed, updated, unchanged, conflict or undeclared. It is moved or deleted for a community that was skipped, because it is no longer here.
        conflict:
          type: string
          description: conflict says why the community could not be made to match. The rest of its entry has been applied.
      type: object
      required: [host, status]
      description: AppliedCommunity says what a declaration has done to one community.
    AppliedDeclaration:
      properties:
        communities: {items: {$ref: '#/components/schemas/AppliedCommunity'}, type: array}
      type: object
      required: [communities]
      description: AppliedDeclaration lists the declared communities in order, and then the communities that are no longer declared.
    Appointment:
      properties:
        community_id: {type: string}
        host: {type: string}
        channel: {type: string, description: channel is the channel's ID.}
        owner:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: owner must be a member of the community, and not a guest, an agent or banned.
      type: object
      required: [channel, owner]
      description: Appointment names a channel's new owner.
    Approval:
      properties:
        token:
          type: string
          format: uuid
          description: 'token identifies the request. It is not a credential: decisions are authorized by signature.'
        approval_ref:
          type: string
          description: approval_ref is ApprovalRef(Token) in hex.
        workflow_id: {type: string, format: uuid}
        run_id: {type: string, format: uuid}
        step_id: {type: string}
        step_index: {type: integer}
        approver_spec: {type: string}
        status: {$ref: '#/components/schemas/RunStatus'}
        approver_pubkey: {type: string, description: approver_pubkey is a hex public key.}
        note: {type: string}
        expires_at: {type: integer}
        created_at: {type: integer}
        excluded:
          items: {type: string}
          type: array
          description: excluded holds the hex keys that cannot grant the approval, because they caused the run.
      type: object
      required:
        - token
        - approval_ref
        - workflow_id
        - run_id
        - step_id
        - step_index
        - approver_spec
        - status
        - expires_at
        - created_at
      description: Approval is a request for a decision. Times are in Unix seconds.
    ApprovalList:
      properties:
        approvals: {items: {$ref: '#/components/schemas/Approval'}, type: array}
      type: object
      required: [approvals]
      description: ApprovalList lists a run's approvals.
    Archived:
      properties:
        community_id: {type: string}
        host: {type: string}
        archived_at: {oneOf: [{type: string, format: date-time}, {type: "null"}]}
        status: {type: string, description: status is archived or active.}
      type: object
      required: [community_id, host, archived_at, status]
      description: Archived is the result of archiving or unarchiving.
    AttestRequest:
      properties:
        agent: {type: string, pattern: '^[0-9a-f]{64}$'}
        conditions: {type: string, description: conditions uses the syntax of NIP-OA.}
      type: object
      required: [agent]
      description: AttestRequest describes an attestation to sign.
    Attested:
      properties: {tag: {items: {type: string}, type: array}}
      type: object
      required: [tag]
      description: Attested holds the tag with which an agent authenticates.
    AuditCheckpoint:
      properties:
        checkpoint:
          type: string
          description: checkpoint is a signed note in the C2SP checkpoint format.
        key:
          type: string
          description: key is the Ed25519 verifier key of the note.
        first:
          type: integer
          description: first is the sequence number of the oldest entry that has not been pruned.
      type: object
      required: [checkpoint, key, first]
      description: AuditCheckpoint is the signed state of a log.
    AuditEntry:
      properties:
        log: {type: string}
        seq:
          type: integer
          description: seq is the zero-based position in the log.
        prev:
          type: string
          contentEncoding: base64
          description: prev is the previous entry's hash.
        time: {type: string, format: date-time}
        action: {type: string}
        actor: {type: string, pattern: '^[0-9a-f]{64}$'}
        object_type: {type: string}
        object_id: {type: string}
        channel: {type: string}
        event_id: {type: string, pattern: '^[0-9a-f]{64}$'}
        details: {additionalProperties: {type: string}, type: object}
        nonce: {type: string}
        hash: {type: string, contentEncoding: base64}
      type: object
      required: [log, seq, prev, time, action, nonce, hash]
      description: AuditEntry documents the form of an entry. See audit.md.
    AuditPage:
      properties:
        entries:
          items: {$ref: '#/components/schemas/AuditEntry'}
          type: array
          description: entries holds the exact line of each entry.
        next:
          oneOf: [{type: integer}, {type: "null"}]
          description: next is null on the last page. A filtered page can be empty without being the last.
      type: object
      required: [entries, next]
      description: AuditPage is a page of entries.
    AuditProof:
      properties:
        hashes:
          items: {type: string, contentEncoding: base64}
          type: array
          description: hashes are 32 bytes long each.
      type: object
      required: [hashes]
      description: AuditProof is an inclusion or consistency proof.
    Availability:
      properties:
        host: {type: string}
        normalized_host: {type: string}
        available: {type: boolean}
        community_id: {oneOf: [{type: string}, {type: "null"}]}
        retired:
          type: boolean
          description: retired is set if the hostname belonged to a deleted community and has not been released.
      type: object
      required: [host, normalized_host, available, community_id, retired]
      description: Availability describes a hostname.
    Blocked:
      properties: {blocked: {type: boolean}}
      type: object
      required: [blocked]
      description: Blocked is the state of a file.
    Bot:
      properties:
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        name: {type: string}
        tokens:
          items: {$ref: '#/components/schemas/BotToken'}
          type: array
          description: tokens is sorted oldest first.
        channels:
          items: {$ref: '#/components/schemas/BotChannel'}
          type: array
          description: channels holds the bot's channels that the caller can see, by name, and hidden_channels counts the others. Neither has conversations.
        hidden_channels: {type: integer}
      type: object
      required: [pubkey, name, tokens]
      description: Bot describes a bot.
    BotChannel:
      properties: {id: {type: string}, name: {type: string}}
      type: object
      required: [id, name]
      description: BotChannel is a channel that a bot is in.
    BotList:
      properties: {bots: {items: {$ref: '#/components/schemas/Bot'}, type: array}}
      type: object
      required: [bots]
      description: BotList lists bots.
    BotRequest:
      properties:
        name:
          type: string
          description: name is shown as the author of the bot's messages. No member or other bot may have it.
      type: object
      required: [name]
      description: BotRequest describes a bot to create.
    BotToken:
      properties:
        id: {type: string}
        token:
          type: string
          description: token is the credential. The relay returns it only when it creates the token.
        name: {type: string}
        scopes: {items: {type: string}, type: array}
        issued_by:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: issued_by is the person who received the secret. It is absent if that person has been erased.
        issuer_left:
          type: boolean
          description: issuer_left is true if that person has lost access. They may still know the secret, so replace the token.
        suspended:
          type: boolean
          description: suspended is true if the session that made the token was revoked. The token is then refused until it is kept.
        created_at: {type: integer}
        expires_at:
          type: integer
          description: expires_at is absent if the token does not expire.
        last_used_at:
          type: integer
          description: last_used_at is accurate to a minute. It is absent if the token was never used.
        last_problem:
          type: string
          description: last_problem says why the latest request that failed was refused, or what its message lost. It has no name or text of a private channel. A later success does not clear it.
        last_problem_at: {type: integer}
      type: object
      required: [id, name, scopes, issuer_left, suspended, created_at]
      description: BotToken describes a bot's token. Times are in Unix seconds.
    BotTokenRequest:
      properties:
        name:
          type: string
          description: name describes the token's purpose. It need not be unique.
        scopes:
          items: {type: string}
          type: array
          description: scopes can have chat:write.public, channels:write and users:lookup. The token always gets the scope bot.
        ttl_secs:
          type: integer
          description: ttl_secs is the token's lifetime. Without it, the token does not expire.
      type: object
      required: [name]
      description: BotTokenRequest describes a bot's token to create.
    CallerKey:
      properties: {pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}}
      type: object
      required: [pubkey]
      description: CallerKey identifies the user of a request.
    Channel:
      properties:
        id: {type: string}
        name: {type: string}
        type:
          type: string
          description: type is stream, forum, workflow, dm or system. A system channel is listed only if the query has its id.
        about: {type: string}
        topic: {type: string}
        private: {type: boolean}
        archived: {type: boolean}
        closed:
          type: boolean
          description: closed means that joining needs an invite, and restricted that only members can post.
        restricted: {type: boolean}
        join_role:
          type: string
          description: join_role is guest for an announcement channel, in which those who join only read and react. It is absent if they become members.
        ttl:
          type: integer
          description: ttl is the idle time in seconds after which the channel is archived.
        role:
          type: string
          description: role is the caller's role in the channel. It is absent for a non-member. A guest only reads.
        stands_in:
          type: boolean
          description: stands_in is true if the caller has an owner's powers, because the channel has no owner.
        member_count:
          type: integer
          description: member_count omits banned members and unclaimed imported authors, unless kind 39002 is truncated.
        has_guests:
          type: boolean
          description: has_guests is true if a guest of the community can read the channel. It needs joined or id in the query.
        unstarted:
          type: boolean
          description: unstarted is true for a conversation that another user opened, and that has no messages.
        participants:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: participants is set only for conversations.
      type: object
      required: [id, name, type, member_count]
      description: Channel describes a channel or a conversation to the caller.
    ChannelInvite:
      properties:
        id: {type: string, description: id consists of 16 hex digits.}
        created_by: {type: string, pattern: '^[0-9a-f]{64}$'}
        expires_at: {type: integer, description: expires_at is in Unix seconds.}
      type: object
      required: [id, created_by, expires_at]
      description: ChannelInvite describes an invite without its code, which the relay does not store.
    ChannelInviteList:
      properties:
        invites: {items: {$ref: '#/components/schemas/ChannelInvite'}, type: array}
      type: object
      required: [invites]
      description: ChannelInviteList lists a channel's invites.
    ChannelPage:
      properties:
        channels: {items: {$ref: '#/components/schemas/Channel'}, type: array}
        next:
          type: string
          description: next is the cursor of the next page. It is absent on the last page.
      type: object
      required: [channels]
      description: ChannelPage is a page of channels.
    ChannelStatus:
      properties:
        version:
          type: string
          description: version changes when the channel's history does so without an event, as by an erasure, an expiry, a restore or a failover. Rows that were loaded under another version must be fetched again. Only compare it for equality.
        role:
          type: string
          description: role is the caller's role in the channel. It is absent for a non-member.
        stands_in:
          type: boolean
          description: stands_in is true if the caller has an owner's powers, because the channel has no owner.
        member_count:
          type: integer
          description: member_count is the same number as in the list of channels.
        has_guests:
          type: boolean
          description: has_guests is true if a guest of the community can read the channel.
        guests:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: guests lists the participants of a conversation who are guests of the community.
        deactivated:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: deactivated lists the participants of a conversation who have lost access to the community.
        has_turns:
          type: boolean
          description: has_turns is true if an agent's turn is unfinished. It is absent for an API token, which cannot list turns.
        huddles:
          items: {$ref: '#/components/schemas/Huddle'}
          type: array
          description: huddles lists the running huddles. It is absent for an API token, which cannot read who joins one.
      type: object
      required: [member_count]
      description: ChannelStatus is what a client shows around a channel's messages.
    Claim:
      properties:
        code: {type: string}
        policy_receipt:
          type: string
          description: policy_receipt is required if the relay has a join policy.
      type: object
      required: [code]
      description: Claim redeems an invite.
    Claimed:
      properties:
        status: {type: string, description: status is joined or already_member.}
        community_id: {type: string}
        host: {type: string}
        role: {type: string}
      type: object
      required: [status, community_id, host, role]
      description: Claimed is the result of a claim.
    ClockConfirmation:
      properties:
        date: {type: string, description: 'date is today''s date, such as 2027-01-31.'}
      type: object
      required: [date]
      description: ClockConfirmation is the operator's statement of the date.
    Code:
      type: string
      enum:
        - invalid
        - proof_of_work_required
        - unauthorized
        - forbidden
        - blocked
        - not_found
        - already_exists
        - conflict
        - rate_limited
        - internal
        - unsupported
        - unavailable
        - timeout
        - credential_ended
        - key_not_held
        - recent_sign_in_required
        - incomplete
        - unknown_parameter
        - unknown_route
        - method_not_allowed
        - upload_too_slow
        - length_required
        - too_large
        - unsupported_type
        - unprocessable
        - metadata_not_removed
        - origin_failed
        - relay_membership_required
        - moderator_required
        - owner_required
        - operator_required
        - channel_admin_required
        - scope_required
        - approval_required
        - limit_reached
        - invite_invalid
        - invite_expired
        - invite_exhausted
        - join_policy_required
        - join_policy_not_accepted
        - join_policy_not_configured
        - host_taken
        - host_retired
        - owner_conflict
        - not_archived
        - moved
        - deletion_conflict
        - no_members
        - sign_in_enforced
        - accounts_stranded
        - declared
        - clock_skew
        - banned
        - sign_in_required
        - first_sign_in
        - second_account
        - key_self_held
        - user_timed_out
        - channel_access_revoked
        - timestamp_out_of_range
        - kind_not_accepted
        - stale_version
        - channel_membership_required
        - channel_read_only
        - channel_owner_required
        - channel_invite_required
        - channel_archived
        - last_owner
        - too_many_participants
        - already_member
        - target_not_member
        - target_not_in_channel
        - target_protected
        - target_banned
        - target_owner_banned
        - target_event_not_found
        - parent_not_found
        - reaction_exists
        - event_removed
        - agent_not_addable
        - agent_owner_required
        - approver_required
        - successor_required
        - name_required
        - name_invalid
        - text_too_long
        - number_too_large
        - too_many_items
        - lifetime_too_long
        - quota_reached
        - huddle_limit
        - huddle_ended
        - channel_name_taken
        - channel_name_archived
        - name_taken
        - name_managed
        - handle_invalid
        - icon_invalid
        - network_invalid
        - scopes_empty
        - scope_not_per_channel
        - default_channel_invalid
        - email_invalid
        - email_disabled
        - email_managed
        - email_limit
        - code_wrong
        - code_expired
        - quiet_hours_invalid
        - time_zone_unknown
        - too_many_keywords
        - keyword_invalid
        - too_many_levels
        - pause_too_long
        - not_for_guests
        - target_not_person
        - agent_role_too_high
        - agents_disabled
        - escrow_disabled
        - owner_cannot_leave
        - records_kept
        - key_export_disabled
        - target_outranks
        - target_deactivated
        - target_offboarded
        - key_replaced
        - key_in_use
        - recovery_code_invalid
        - second_admin_required
        - takeover_disabled
        - account_not_admitted
        - account_deactivated
        - other_account
        - sign_in_expired
        - issuer_unusable
        - domain_invalid
        - command_taken
        - workflow_disabled
        - workflow_owner_required
        - secret_invalid
        - origin_invalid
        - already_decided
        - self_approval
        - author_unknown
        - repository_name_invalid
        - repository_name_taken
        - branch_invalid
      description: |-
        Code identifies a kind of error. A released code keeps its meaning and its HTTP status.

        - `invalid` (400) means that the request is malformed. Repeating it will not help.
        - `proof_of_work_required` (400) means that the event has too little proof of work (NIP-13).
        - `unauthorized` (401) means that the credentials are missing, invalid or already used.
        - `forbidden` (403) means that the caller lacks permission.
        - `blocked` (403) means that the caller, their network or the event is banned.
        - `not_found` (404) means that the resource is missing or hidden.
        - `already_exists` (409) means that the name or resource is taken.
        - `conflict` (409) means that the request does not fit the resource's current state.
        - `rate_limited` (429) means that the caller must wait. See the Retry-After header.
        - `internal` (500) is a fault of the relay. The message has a reference to its log.
        - `unsupported` (501) means that the relay does not implement the request. For an event, the status is 400.
        - `unavailable` (503) means that the relay is overloaded or lacks a dependency. Try again.
        - `timeout` (504) means that a deadline expired. A write may have taken effect.
        - `credential_ended` (401) means that the session or API token is unknown, has expired or was revoked.
        - `key_not_held` (403) means that the relay cannot sign for the caller, because it does not hold the key.
        - `recent_sign_in_required` (403) means that the session is too old for the operation. Sign in again.
        - `incomplete` (400) means that a read has used up its budget. The message says how to continue.
        - `unknown_parameter` (400) means that the operation has no such query parameter or body field.
        - `unknown_route` (404) means that no community has the hostname, or that no operation has the path.
        - `method_not_allowed` (405) means that the path does not support the method.
        - `upload_too_slow` (408) means that the body stopped arriving.
        - `length_required` (411) means that the request must state its length.
        - `too_large` (413) means that the body or file exceeds a limit.
        - `unsupported_type` (415) means that the relay does not accept the file's media type.
        - `unprocessable` (422) means that the relay cannot process the image, video or Git history safely.
        - `metadata_not_removed` (422) means that a photo or video may hold a location that the relay cannot remove. PUT /upload stores the original.
        - `origin_failed` (502) means that the relay could not download the file to mirror.
        - `relay_membership_required` (403) means that the community is closed and the key is not a member.
        - `moderator_required` (403) means that only the community's owners and admins may do this.
        - `owner_required` (403) means that only the community's owners may do this.
        - `operator_required` (403) means that only the relay's operator may do this or allow it.
        - `channel_admin_required` (403) means that only the channel's owners and admins may do this.
        - `scope_required` (403) means that the API token lacks a scope.
        - `approval_required` (403) means that the relay holds an agent's event until the agent's owner decides.
        - `limit_reached` (409) means that there are too many of something. Remove one first.
        - `invite_invalid` (403) means that the invite is unknown or was revoked.
        - `invite_expired` (403) means that the invite has expired.
        - `invite_exhausted` (403) means that the invite has no uses left.
        - `join_policy_required` (403) means that the claim lacks a valid receipt for the join policy.
        - `join_policy_not_accepted` (400) means that the version is outdated or the age is not confirmed.
        - `join_policy_not_configured` (404) means that the relay has no such policy.
        - `host_taken` (409) means that the hostname belongs to another community or to the operator API.
        - `host_retired` (409) means that the hostname belonged to a deleted community and is still reserved.
        - `owner_conflict` (409) means that the community is not owned by the key that the request expects.
        - `not_archived` (409) means that the community must be archived first.
        - `moved` (409) means that another cell serves the community.
        - `deletion_conflict` (409) means that the request ID does not match the community's deletion.
        - `no_members` (409) means that closing the community would lock everyone out.
        - `sign_in_enforced` (409) means that the community must stay closed while it requires company sign-in.
        - `accounts_stranded` (409) means that a new issuer or client would leave accounts behind. Move them, or confirm it.
        - `declared` (409) means that the operator's declaration decides this. The message says where to change it.
        - `clock_skew` (401) means that the authentication event is too old or from the future.
        - `banned` (403) means that the user is banned from the community, or that their key was replaced.
        - `sign_in_required` (403) means that the user must sign in with their company account again.
        - `first_sign_in` (403) means that the account has no key yet, and that its person may already be a member.
        - `second_account` (403) means that the account has another key, and can move to the member's key that signed.
        - `key_self_held` (403) means that the account is linked to a key that the relay does not hold.
        - `user_timed_out` (403) means that a moderator timed the user out. The message ends with the time at which the timeout expires, in Unix seconds.
        - `channel_access_revoked` closes a subscription whose reader lost access to one of its channels.
        - `timestamp_out_of_range` means that the event's created_at is too far from the relay's time.
        - `kind_not_accepted` means that the community does not accept the event's kind.
        - `stale_version` means that the command is based on a version that was replaced.
        - `channel_membership_required` means that the user is not in the channel, or that it does not exist.
        - `channel_read_only` means that the user can read the channel, but not write in it.
        - `channel_owner_required` means that only the channel's owners may do this.
        - `channel_invite_required` means that joining needs an invite code, or that the channel does not exist.
        - `channel_archived` means that the channel is read-only.
        - `last_owner` means that the change would leave the channel without an owner.
        - `too_many_participants` means that a conversation would have more than nine participants.
        - `already_member` means that the target is already a member of the community, with another role.
        - `target_not_member` means that the target is not a member of the community.
        - `target_not_in_channel` means that the target is not a member of the channel.
        - `target_protected` means that the command cannot apply to its author or to an owner.
        - `target_banned` means that the target's ban must be lifted first.
        - `target_owner_banned` means that the target is an agent whose owner's ban must be lifted first.
        - `target_event_not_found` means that the target event is missing, hidden or not the author's to delete.
        - `parent_not_found` means that the event replies to one that is missing or hidden.
        - `reaction_exists` means that the author has already added this reaction.
        - `event_removed` means that the event was deleted or removed. Do not sign it again.
        - `agent_not_addable` means that the agent refuses to be added to channels.
        - `agent_owner_required` means that the agent lets only its owner add it to channels.
        - `approver_required` means that the author is not one of the request's approvers.
        - `successor_required` means that the transfer must name the new key.
        - `name_required` means that the name is empty.
        - `name_invalid` means that the name is empty or too long, or has characters that are not allowed.
        - `text_too_long` means that a text exceeds its limit, which the message gives in bytes.
        - `number_too_large` means that a number is out of its range, whose upper end the message gives.
        - `too_many_items` means that a list exceeds its limit, which the message gives.
        - `lifetime_too_long` means that the lifetime exceeds the limit, which the message gives in days.
        - `quota_reached` means that the caller or the channel has too many of something. The message gives the limit.
        - `huddle_limit` means that the community or the caller has too many huddles in progress.
        - `huddle_ended` means that the huddle is not in progress.
        - `channel_name_taken` means that another channel has the name.
        - `channel_name_archived` means that an archived channel has the name.
        - `name_taken` means that one of the caller's agents, or a member, has the name.
        - `name_managed` means that the community takes people's names from company sign-in.
        - `handle_invalid` means that a group's handle is empty, too long or reserved, or has characters that are not allowed.
        - `icon_invalid` means that the icon is neither a web address nor a small image.
        - `network_invalid` means that the text is not an IP address or a network that can be blocked.
        - `scopes_empty` means that a token has no scope.
        - `scope_not_per_channel` means that one of a token's scopes cannot be limited to channels.
        - `default_channel_invalid` means that a default channel is not one that any member can join.
        - `email_invalid` means that the text is not an email address.
        - `email_disabled` means that the relay does not send email.
        - `email_managed` means that the community sends email only to the address of a company account.
        - `email_limit` means that too many verification emails were sent today.
        - `code_wrong` means that the verification code is wrong.
        - `code_expired` means that the verification code has expired or was tried too often.
        - `quiet_hours_invalid` means that the quiet hours lack a start or an end, or both are equal.
        - `time_zone_unknown` means that the time zone is not an IANA name.
        - `too_many_keywords` means that there are more keywords than the limit, which the message gives.
        - `keyword_invalid` means that a keyword is too short or too long. The message ends with the limit.
        - `too_many_levels` means that too many channels have their own notification level. The message gives the limit.
        - `pause_too_long` means that notifications would be paused for more than a year.
        - `not_for_guests` means that a guest may not do this.
        - `target_not_person` means that the target is an agent, or is not a member of the community.
        - `agent_role_too_high` means that an agent would have a higher role than its owner.
        - `agents_disabled` means that the community does not admit agents.
        - `escrow_disabled` means that the relay cannot hold keys, which company sign-in, hosted agents and bots need.
        - `owner_cannot_leave` means that an owner of the community cannot leave it or delete their account.
        - `records_kept` means that a legal hold or the community's settings forbid erasing this.
        - `key_export_disabled` means that the community does not let people export the keys that it holds.
        - `target_outranks` means that the target's role is not below the caller's.
        - `target_deactivated` means that the target's company account is deactivated at the provider.
        - `target_offboarded` means that the relay's operator has offboarded the target.
        - `key_replaced` means that the key was already replaced.
        - `key_in_use` means that the new key is already in use in the community.
        - `recovery_code_invalid` means that the recovery code is too old, or was made for another community.
        - `second_admin_required` means that the community lacks two admins who may approve a transfer.
        - `takeover_disabled` means that the operator has not allowed takeovers.
        - `account_not_admitted` means that the account is not in a group or a domain that may use the community.
        - `account_deactivated` means that the caller's company account is deactivated.
        - `other_account` means that the person signed in with an account that is not their key's.
        - `sign_in_expired` means that a sign-in or its test has expired, or began elsewhere or under other settings.
        - `issuer_unusable` means that the relay cannot reach the issuer, or finds no OpenID Connect provider there.
        - `domain_invalid` means that a domain is not a plain name.
        - `command_taken` means that another workflow of the channel has the command. The message quotes that workflow's name.
        - `workflow_disabled` means that the workflow is disabled.
        - `workflow_owner_required` means that only the workflow's owner may do this.
        - `secret_invalid` means that a secret's name or value is malformed.
        - `origin_invalid` means that a secret's origin is not a scheme, a host and a port.
        - `already_decided` means that the request was already decided, or has ended.
        - `self_approval` means that the person who started a run may not approve it.
        - `author_unknown` means that a reported event was not found, so the report cannot lead to a sanction.
        - `repository_name_invalid` means that the repository's name is malformed.
        - `repository_name_taken` means that another repository, which may be deleted or unlisted, has the name.
        - `branch_invalid` means that the text is not a branch name, or a pattern of branches or tags.
    Command:
      properties:
        name: {type: string, description: name has no slash.}
        description: {type: string, description: description is that of the workflow.}
        usage:
          type: string
          description: usage shows the arguments, as in "/deploy <api|web> <version> [note...]".
        arguments: {items: {$ref: '#/components/schemas/CommandArgument'}, type: array}
      type: object
      required: [name, description, usage, arguments]
      description: Command describes a message that starts a workflow, such as "/deploy api 1.5".
    CommandArgument:
      properties:
        name: {type: string}
        values:
          items: {type: string}
          type: array
          description: values lists the allowed words. If it is empty, any word is allowed.
        optional:
          type: boolean
          description: optional arguments follow the required ones.
        rest:
          type: boolean
          description: rest is set if the argument is the last one, and takes the rest of the message.
      type: object
      required: [name]
      description: CommandArgument is a word that follows a command's name.
    CommandList:
      properties: {commands: {items: {$ref: '#/components/schemas/Command'}, type: array}}
      type: object
      required: [commands]
      description: CommandList is sorted by name.
    Commit:
      properties:
        id: {type: string}
        parents:
          items: {type: string}
          type: array
          description: parents lists up to 16 commit IDs.
        author: {type: string, description: author and email are cut to 256 bytes.}
        email: {type: string}
        time:
          type: integer
          description: time is the author's time in Unix seconds, or 0 if it is invalid.
        message: {type: string, description: message is cut to 8 KiB.}
      type: object
      required: [id, parents, author, email, time, message]
      description: Commit is a Git commit. Whoever wrote it chose its author and time, and the relay does not verify them. Its texts show each invisible character as its code point, such as ⟨U+202E⟩.
    CommitPage:
      properties:
        head:
          type: string
          description: head is the ID of the commit at which the history starts.
        commits: {items: {$ref: '#/components/schemas/Commit'}, type: array}
        next: {type: integer, description: next is set if more commits may follow.}
      type: object
      required: [head, commits]
      description: CommitPage is a part of a history.
    Community:
      properties:
        community_id: {type: string}
        hosts:
          items: {type: string}
          type: array
          description: hosts lists the primary hostname, and then the aliases in alphabetical order.
        name: {type: string}
        access: {$ref: '#/components/schemas/Access'}
        members: {type: integer}
        created_at: {type: string, format: date-time}
        archived_at: {oneOf: [{type: string, format: date-time}, {type: "null"}]}
        deleting: {type: boolean}
        owner_pubkey:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: owner_pubkey is the longest-serving owner who is not banned, if there is one.
      type: object
      required:
        - community_id
        - name
        - access
        - members
        - created_at
        - archived_at
        - deleting
      description: Community is an entry in the list of all communities.
    CommunityMember:
      properties:
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        role: {type: string}
        since: {type: integer, description: since is in Unix seconds.}
      type: object
      required: [pubkey, role, since]
      description: CommunityMember is an entry of MemberPage.
    CommunityPage:
      properties:
        communities: {items: {$ref: '#/components/schemas/Community'}, type: array}
        next: {type: string, description: next is empty on the last page.}
      type: object
      required: [communities, next]
      description: CommunityPage is a page of communities.
    CommunityRef:
      properties: {community_id: {type: string}, host: {type: string}}
      type: object
      description: CommunityRef selects a community by its ID or, if that is empty, by any of its hostnames.
    CommunityRequest:
      properties:
        host: {type: string}
        aliases: {items: {type: string}, type: array}
        initial_owner_pubkey: {type: string}
        create_only:
          type: boolean
          description: create_only fails if the hostname has a community. It requires an owner.
        keep_owner:
          type: boolean
          description: keep_owner leaves an existing community unchanged. Otherwise its owner becomes an admin.
        access:
          $ref: '#/components/schemas/Access'
          description: access defaults to closed, or to open without an owner.
        name: {type: string}
        description: {type: string}
      type: object
      required: [host]
      description: 'CommunityRequest describes a community to create. Hostnames must be normalized: lowercase, with no trailing dot or default port.'
    Consent:
      properties:
        request:
          type: string
          description: request is the query string that OpenConsent received.
        scopes: {items: {type: string}, type: array}
        channels:
          items: {type: string}
          type: array
          description: channels limits the token to these channel IDs, unless it is empty.
      type: object
      required: [request, scopes]
      description: Consent grants some of the scopes that a request asks for.
    ConsentPrompt:
      properties:
        name: {type: string, description: name is the client's own claim.}
        destination:
          type: string
          description: destination receives the access. It is a website's host, or else it is "" for an app on the person's device.
        redirect_uri:
          type: string
          description: redirect_uri is the whole address of the destination.
        scopes:
          items: {type: string}
          type: array
          description: scopes lists the scopes that the client requests.
        deny_url:
          type: string
          description: deny_url tells the client that the person refused.
      type: object
      required: [name, destination, redirect_uri, scopes, deny_url]
      description: ConsentPrompt describes an assistant that asks for access.
    ConsentQuery:
      properties:
        request:
          type: string
          description: request is the query string that OpenConsent received.
      type: object
      required: [request]
      description: ConsentQuery holds an authorization request.
    ConsentResult:
      properties:
        url:
          type: string
          description: url is the client's redirect URI with the authorization code.
      type: object
      required: [url]
      description: ConsentResult says where the browser must go next.
    Contents:
      properties:
        commit: {$ref: '#/components/schemas/Commit'}
        entry: {$ref: '#/components/schemas/TreeEntry'}
        entries:
          items: {$ref: '#/components/schemas/TreeEntry'}
          type: array
          description: entries lists up to 1,000 items of a directory, with subdirectories first.
        readme:
          type: string
          description: readme is the path of the directory's README from the repository's root, if text holds one.
        text:
          type: string
          description: text is a text file, the target of a symbolic link, or a directory's README.
        encoding:
          type: string
          description: encoding is set if the file is not valid UTF-8. It is utf-16le or utf-16be if a byte order mark says so, and otherwise utf-8, with each invalid byte as an escape such as ⟨0xFC⟩.
        data:
          type: string
          contentEncoding: base64
          description: data holds the bytes of a file that is not UTF-8 text, in base64.
        truncated:
          type: boolean
          description: truncated is set if a directory has more items, or if a file is omitted because it exceeds 1 MiB.
      type: object
      required: [commit, entry]
      description: Contents is a directory or a file at one commit.
    Count:
      properties:
        count: {type: integer}
        hll:
          type: string
          description: hll holds HyperLogLog registers in hex, if the filter allows them (NIP-45).
      type: object
      required: [count]
      description: Count is a number of events.
    CreatedCommunity:
      properties:
        community_id: {type: string}
        host: {type: string}
        status: {type: string, description: status is created or existed.}
        owner_pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        max_communities_per_owner: {type: integer}
        differences:
          items: {type: string}
          type: array
          description: differences names the attributes in which an existing community differs from the request.
      type: object
      required: [community_id, host, status, max_communities_per_owner]
      description: CreatedCommunity is a new or existing community.
    Declaration:
      properties:
        source:
          type: string
          description: source tells people where the declaration is kept, such as "/etc/apiary/communities.yaml".
        communities: {items: {$ref: '#/components/schemas/DeclaredCommunity'}, type: array}
      type: object
      required: [source, communities]
      description: Declaration lists all of a relay's declared communities.
    DeclaredCommunity:
      properties:
        host:
          type: string
          description: host is the primary hostname. aliases are added, and never removed. An existing community is renamed if host is one of its aliases, or if host is free and its primary hostname is among aliases.
        aliases: {items: {type: string}, type: array}
        name: {type: string}
        description: {type: string}
        access:
          $ref: '#/components/schemas/Access'
          description: access is closed in a new community, unless it is declared.
        settings:
          $ref: '#/components/schemas/Settings'
          description: settings holds any other settings. They apply as if the operator had set them.
        owner:
          type: string
          description: owner is a public key that owns the community if it is new. It is also the emergency key of sign_in. A closed community needs it, unless sign_in names owners, or access is declared and sign_in is not.
        sign_in:
          $ref: '#/components/schemas/Provider'
          description: sign_in must have the client secret, and no exempt key.
      type: object
      required: [host]
      description: DeclaredCommunity describes a community. An absent setting is not declared.
    Delegation:
      properties:
        type:
          type: string
          description: type is token, assistant, agent, workflow, webhook, invite, channel_invite or email.
        id:
          type: string
          description: id is unique among the caller's delegations of this type.
        name:
          type: string
          description: name is the delegation's name, an invite's role or the email address. It can be empty.
        channel:
          type: string
          description: channel is the id of the channel of a workflow, webhook or channel invite, and channel_name is its name.
        channel_name: {type: string}
        made_by:
          type: string
          description: made_by is the id of the session. RevokeToken accepts it even if that session has signed out or expired.
        device:
          type: string
          description: device is the name of that session, unless it was revoked.
        suspended:
          type: boolean
          description: suspended is true if the session was revoked. The delegation then has no effect until it is kept.
      type: object
      required: [type, id, name, made_by, suspended]
      description: Delegation is something that a session has made or last changed.
    DelegationList:
      properties:
        delegations: {items: {$ref: '#/components/schemas/Delegation'}, type: array}
      type: object
      required: [delegations]
      description: DelegationList lists delegations.
    Deletion:
      properties:
        community_id: {type: string}
        host: {type: string}
        request_id: {type: string}
        stage: {type: string, description: 'stage is requested, purging or deleted.'}
        status:
          type: string
          description: status is Buzz's name for stage, and has the same value.
        requested_at: {type: integer, description: requested_at is in Unix seconds.}
        removed:
          type: integer
          description: removed is the number of rows purged so far.
      type: object
      required: [community_id, host, request_id, stage, status, requested_at, removed]
      description: Deletion is the progress of a deletion.
    DeletionRequest:
      properties:
        community_id: {type: string}
        host: {type: string}
        owner_pubkey: {type: string}
        request_id:
          type: string
          description: request_id is an idempotency key of 1 to 128 bytes.
        acknowledgement_version:
          type: integer
          description: acknowledgement_version is optional. Buzz requires it, and knows only version 1, which accepts that the deletion is permanent.
      type: object
      required: [owner_pubkey, request_id]
      description: DeletionRequest confirms a deletion with the community's owner.
    Descriptor:
      properties:
        url: {type: string}
        sha256: {type: string, pattern: '^[0-9a-f]{64}$'}
        size: {type: integer}
        type: {type: string}
        uploaded: {type: integer}
        dim: {type: string}
        blurhash: {type: string}
        thumb: {type: string}
        duration: {type: number}
        nip94: {$ref: '#/components/schemas/Tags'}
      type: object
      required: [url, sha256, size, type, uploaded]
      description: Descriptor describes a stored blob (BUD-02). The optional fields have the same names as in Buzz.
    Device:
      properties:
        id:
          type: string
          description: id is the first 16 bytes of the endpoint's SHA-256, in hex.
        name: {type: string}
        created_at: {type: integer, description: created_at is in Unix seconds.}
        failing:
          type: boolean
          description: failing is set if the push service did not accept the latest notification.
      type: object
      required: [id, name, created_at, failing]
      description: Device is a registered push subscription, without its secrets.
    Diff:
      properties:
        base:
          type: string
          description: base is the ID of the commit that the change applies to. It is empty if head has no parent.
        head: {$ref: '#/components/schemas/Commit'}
        diverged:
          type: boolean
          description: diverged is set if each of base and head has commits that the other lacks. The new versions of the files then come from the merge, and can differ from the versions in head.
        review:
          type: string
          description: review identifies head and the whole change, for MergeBranch. It is set if the query has a base and no Paths, and there is no conflict.
        conflict:
          type: string
          description: conflict says why head cannot be merged. The patches then have Git's conflict markers, or compare unrelated histories directly.
        refusal:
          type: string
          description: refusal is set if base is a branch that the caller may not merge into. It is read_only if the caller cannot push to the repository, and otherwise protected.
        commits:
          items: {$ref: '#/components/schemas/Commit'}
          type: array
          description: commits lists the newest 50 commits that the query's base lacks, if it has a base.
        more_commits:
          type: boolean
          description: more_commits is set if commits may be incomplete.
        files:
          items: {$ref: '#/components/schemas/FileDiff'}
          type: array
          description: files lists up to 300 files. more_files is set if others changed too.
        more_files: {type: boolean}
      type: object
      required: [base, head, files]
      description: Diff is the change that a commit made, or that a merge would make. Its patches total at most 1 MiB and 10,000 lines, and one file may use a fifth of that.
    DroppedCommit:
      properties:
        id: {type: string, description: 'id names a commit, or an annotated tag.'}
        ref: {type: string, description: ref is the full name of the ref.}
        dropped_at: {type: string, format: date-time}
        subject:
          type: string
          description: subject is the first line of the commit's message. It is empty for an annotated tag.
      type: object
      required: [id, ref, dropped_at, subject]
      description: DroppedCommit is what a ref pointed to before a push forced or deleted it. Another ref may still reach it.
    DroppedPage:
      properties:
        commits: {items: {$ref: '#/components/schemas/DroppedCommit'}, type: array}
        next: {type: integer, description: next is set if more commits may follow.}
      type: object
      required: [commits]
      description: DroppedPage is a part of a repository's dropped commits.
    EarlierData:
      properties:
        event: {$ref: '#/components/schemas/Event'}
        text:
          type: string
          description: text is the decrypted content. It is absent unless the key has encrypted that for itself (NIP-44).
      type: object
      required: [event]
      description: EarlierData is an event outside any channel that an earlier key has signed.
    EarlierDataPage:
      properties:
        items: {items: {$ref: '#/components/schemas/EarlierData'}, type: array}
        next: {type: string, description: next is empty after the last page.}
      type: object
      required: [items]
      description: EarlierDataPage is the response of [ListEarlierData].
    EarlierProfile:
      properties:
        event:
          $ref: '#/components/schemas/Event'
          description: event has kind 0. It is absent if there is no such profile.
      type: object
      description: EarlierProfile is the response of [GetEarlierProfile].
    Email:
      properties:
        available:
          type: boolean
          description: available is set if the operator has configured an SMTP server.
        address:
          type: string
          description: address is the verified address, or empty.
        subscribed:
          type: boolean
          description: subscribed is set if address receives digests.
        pending:
          type: string
          description: pending is an address that waits for its code, or empty.
        suggested:
          type: string
          description: suggested is the address that the sign-in provider has verified, or empty. It needs no code.
      type: object
      required: [available, address, subscribed, pending, suggested]
      description: Email is the state of a user's email notifications.
    EmailRequest:
      properties: {address: {type: string}}
      type: object
      required: [address]
      description: EmailRequest asks for digests at an address. Unless the address is already verified, the relay sends it a code.
    EmailVerification:
      properties: {code: {type: string}}
      type: object
      required: [code]
      description: EmailVerification proves control of Email.Pending.
    Empty:
      properties: {}
      type: object
      description: Empty is the input of an operation that has none, and the response {}.
    Erasure:
      properties:
        keys:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: keys starts with the person's current key.
        name:
          type: string
          description: name is the name that the community shows for the person, if any.
        role:
          type: string
          description: role is empty if the person is not a member.
        events:
          type: integer
          description: events counts the stored events that the keys have signed, up to 10,000.
        files:
          type: integer
          description: files counts the keys' uploads, including the files that stay because someone else has uploaded them too.
        file_bytes: {type: integer}
        pending:
          items: {type: string}
          type: array
          description: pending names the services that have not finished an erasure of the person. It is empty if no erasure is in progress.
      type: object
      required: [keys, name, role, events, files, file_bytes, pending]
      description: Erasure describes the stored data of a person.
    Error:
      properties:
        code: {$ref: '#/components/schemas/Code'}
        error:
          type: string
          description: 'error is a message for people, unless message is set. It then has the fixed text that Buzz''s clients expect: the code relay_membership_required, or "rate-limited: quota exceeded; retry in Ns".'
        message:
          type: string
          description: message is the message for people if error is a fixed text. For a rate limit, it names the limit.
        reason:
          type: string
          description: reason is policy_version or age, for join_policy_not_accepted.
        max_communities_per_owner:
          type: integer
          description: max_communities_per_owner is set if an owner has too many communities.
        propagation:
          type: string
          description: propagation is "pending" if a community was archived while the gateways could not be told. The remaining fields then describe it.
        community_id: {type: string}
        host: {type: string}
        archived_at: {type: string, format: date-time}
        status: {type: string}
      type: object
      required: [code, error]
      description: Error is the body of every error response, except those that SCIM and Git define.
    Event:
      properties:
        id: {type: string, pattern: '^[0-9a-f]{64}$'}
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        created_at: {type: integer, description: created_at is in Unix seconds.}
        kind: {type: integer}
        tags: {items: {items: {type: string}, type: array}, type: array}
        content: {type: string}
        sig: {type: string, pattern: '^[0-9a-f]{128}$'}
      type: object
      required: [id, pubkey, created_at, kind, tags, content, sig]
      description: Event is the form of a signed event (NIP-01). Go programs decode one with package wire.
    EventExportPage:
      properties:
        events: {items: {$comment: Any JSON value.}, type: array}
        next: {type: integer, description: next is 0 after the last page.}
      type: object
      required: [events, next]
      description: EventExportPage holds about 2 MiB of events at most. A page before the last can be empty.
    Expired:
      properties:
        events: {type: integer}
        files: {type: integer}
        file_bytes: {type: integer}
      type: object
      required: [events, files, file_bytes]
      description: Expired counts what a retention policy deletes.
    ExportedFile:
      properties:
        sha256: {type: string, pattern: '^[0-9a-f]{64}$'}
        extension:
          type: string
          description: extension suits the file's type, and has no dot.
        size:
          type: integer
          description: size is in bytes, and uploaded_at in Unix seconds.
        uploaded_at: {type: integer}
      type: object
      required: [sha256, extension, size, uploaded_at]
      description: ExportedFile describes an upload.
    FileDiff:
      properties:
        path: {type: string}
        old_path: {type: string, description: old_path is set if the file was renamed.}
        title:
          type: string
          description: title is the path to show, such as "old → new" for a rename.
        warnings:
          items: {type: string}
          type: array
          description: 'warnings are short phrases, such as "Now executable", for what a reader of patch could miss: modes, links, submodules, invisible or look-alike characters, a guessed encoding, and a patch that is not shown.'
        old_mode:
          type: string
          description: old_mode and new_mode are Git's file modes, such as 100644. old_mode is empty for an added file, and new_mode for a deleted file.
        new_mode: {type: string}
        patch:
          type: string
          description: patch holds the hunks of a unified diff, without file headers. Like title, it shows each invisible character as its code point, such as ⟨U+202E⟩.
        encoding:
          type: string
          description: encoding is utf-8 if patch has escapes, such as ⟨0xFC⟩, for bytes that are not UTF-8.
        binary:
          type: boolean
          description: binary is set instead of patch if either version is binary or exceeds 1 MiB.
        omitted:
          type: boolean
          description: omitted is set instead of patch if the response has no room for it.
      type: object
      required: [path, title]
      description: FileDiff is the change to one file.
    FileExportChunk:
      properties:
        file:
          $ref: '#/components/schemas/ExportedFile'
          description: file is absent after the last file.
        data:
          type: string
          contentEncoding: base64
          description: data starts at the query's offset, and is in base64.
      type: object
      description: FileExportChunk is a part of a file.
    Fragment:
      properties: {text: {type: string}, match: {type: boolean}}
      type: object
      required: [text]
      description: Fragment is a part of a snippet.
    Group:
      properties:
        handle:
          type: string
          description: handle identifies the group in its community. It never changes.
        name: {type: string}
        source: {$ref: '#/components/schemas/GroupSource'}
        claim:
          type: string
          description: claim is the provider's name for a group whose source is claim.
        slack_id:
          type: string
          description: slack_id is the ID by which Slack's messages mention the group, if it has one. Guests do not get it.
        member_count: {type: integer, description: member_count is 0 for guests.}
        joined:
          type: boolean
          description: joined reports whether the caller is a member.
      type: object
      required: [handle, name, source, member_count, joined]
      description: Group describes a group.
    GroupDetails:
      properties:
        handle:
          type: string
          description: handle identifies the group in its community. It never changes.
        name: {type: string}
        source: {$ref: '#/components/schemas/GroupSource'}
        claim:
          type: string
          description: claim is the provider's name for a group whose source is claim.
        slack_id:
          type: string
          description: slack_id is the ID by which Slack's messages mention the group, if it has one. Guests do not get it.
        member_count: {type: integer, description: member_count is 0 for guests.}
        joined:
          type: boolean
          description: joined reports whether the caller is a member.
        members:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: members is in order of joining.
        channels:
          items: {type: string}
          type: array
          description: channels holds the IDs of the linked channels that the caller can see.
      type: object
      required: [handle, name, source, member_count, joined, members, channels]
      description: GroupDetails is a group with its members and channels.
    GroupList:
      properties: {groups: {items: {$ref: '#/components/schemas/Group'}, type: array}}
      type: object
      required: [groups]
      description: GroupList is sorted by handle.
    GroupRequest:
      properties:
        handle: {type: string}
        name:
          type: string
          description: name is optional. The default is the handle.
        claim:
          type: string
          description: claim, if set, fills the group from the provider's groups claim.
      type: object
      required: [handle]
      description: GroupRequest describes a group to create.
    GroupSource:
      type: string
      enum: [manual, claim, scim]
      description: |-
        GroupSource says who decides a group's members.

        - `manual` groups are edited by the community's owners and admins.
        - `claim` groups hold the people whose groups claim has a certain value.
        - `scim` groups are created and edited by the identity provider.
    GroupUpdate:
      properties:
        name: {type: string}
        add: {items: {type: string, pattern: '^[0-9a-f]{64}$'}, type: array}
        remove: {items: {type: string, pattern: '^[0-9a-f]{64}$'}, type: array}
        slack_id:
          type: string
          description: slack_id makes <!subteam^ID> mention the group. An empty string removes the ID.
      type: object
      description: GroupUpdate changes a group. Empty fields change nothing. Remove applies after Add.
    HistoryPage:
      properties:
        messages:
          items: {$ref: '#/components/schemas/Event'}
          type: array
          description: messages is in arrival order.
        placeholders:
          items: {$ref: '#/components/schemas/Placeholder'}
          type: array
          description: placeholders is in arrival order too. They count toward the limit, so a page can consist of them alone.
        threads:
          items: {$ref: '#/components/schemas/ThreadSummary'}
          type: array
          description: threads summarizes the replies to the messages and placeholders of a channel's top level.
        related:
          items: {$ref: '#/components/schemas/Event'}
          type: array
          description: related holds a thread's root, and then the reactions and edits, newest first.
        has_older: {type: boolean}
        has_newer: {type: boolean}
        channel:
          $ref: '#/components/schemas/ChannelStatus'
          description: channel is from the same moment as the messages. It is absent if the anchor is before or after.
      type: object
      required: [messages, placeholders, threads, related, has_older, has_newer]
      description: HistoryPage is a part of a timeline.
    HistoryRequest:
      properties:
        channel: {type: string}
        thread:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: thread is the ID of the thread's root, or zero for the top level.
        before:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: 'before, after and around are anchors: the ID of an event or a placeholder. At most one may be set. Only around includes the anchor.'
        after: {type: string, pattern: '^[0-9a-f]{64}$'}
        around: {type: string, pattern: '^[0-9a-f]{64}$'}
        limit: {type: integer}
        kinds:
          items: {type: integer}
          type: array
          description: kinds defaults to [MessageKinds]. A channel's top level also has edits (40003) and system messages (40099). No other kind is part of a timeline.
      type: object
      required: [channel]
      description: HistoryRequest selects a page. Without an anchor, it selects the newest messages.
    HoldPage:
      properties:
        records: {items: {$ref: '#/components/schemas/HoldRecord'}, type: array}
        next:
          type: integer
          description: next continues the export. An empty page marks the end of the export.
      type: object
      required: [records, next]
      description: HoldPage holds up to 1,000 records, or about 2 MiB.
    HoldRecord:
      properties:
        event: {$comment: Any JSON value.}
        received_at: {type: string, format: date-time}
        deleted_at:
          type: string
          format: date-time
          description: deleted_at is when the event was deleted or replaced. It is absent for any other event.
      type: object
      required: [event, received_at]
      description: HoldRecord is a signed event, and what the relay knows of it.
    HostRequest:
      properties: {host: {type: string}}
      type: object
      required: [host]
      description: HostRequest selects a hostname.
    HostSettings:
      properties:
        name:
          type: string
          description: 'name is shown to clients (NIP-11). Changed by: moderator.'
        description:
          type: string
          description: 'description is shown to clients (NIP-11). Changed by: moderator.'
        icon:
          type: string
          description: 'icon is an http or https URL, an image as a data URL, or empty. Changed by: moderator.'
        min_pow:
          type: integer
          description: 'min_pow is the proof of work that events need, in bits (NIP-13). Changed by: moderator.'
        outgoing_webhooks:
          type: boolean
          description: 'outgoing_webhooks allows workflows to call other servers. Changed by: moderator.'
        downloads:
          type: string
          description: 'downloads is public, members or auto. Auto means members in a closed community, and public otherwise. Only the operator can choose public if allowed_access has neither open nor public. Changed by: moderator.'
        attachments:
          type: string
          description: 'attachments is local if messages may attach only the community''s files, or any. Changed by: moderator.'
        hide_notification_text:
          type: boolean
          description: 'hide_notification_text keeps message text out of push and email. They still name the author and the channel. Changed by: moderator.'
        default_channels:
          items: {type: string}
          type: array
          description: 'default_channels lists the IDs of up to 10 channels that new members join, except guests and agents. Any member must be able to join each channel. Changed by: moderator.'
        access:
          $ref: '#/components/schemas/Access'
          description: 'access says who can use the community. An owner chooses from allowed_access. Changed by: owner.'
        retention_days:
          type: integer
          description: 'retention_days is how long messages and files are kept, or 0 for forever. A shorter period starts after 7 days. An owner chooses between min_retention_days and max_retention_days. Changed by: owner.'
        agents:
          type: string
          description: 'agents is admit if a closed community admits its members'' agents (NIP-OA), or refuse. Changed by: owner.'
        session_days:
          type: integer
          description: 'session_days is the maximum age of a session. Lowering it also shortens the existing sessions. Changed by: owner.'
        token_days:
          type: integer
          description: 'token_days is the maximum age of an API token or an assistant''s grant. Lowering it also shortens the existing tokens and grants. Changed by: owner.'
        key_export:
          type: boolean
          description: 'key_export lets people export the key that the relay holds for them. An exported key cannot be revoked except by replacing it. Changed by: owner.'
        forbid_vanishing:
          type: boolean
          description: 'forbid_vanishing refuses requests to erase all of a user''s events (NIP-62), and to delete an account. Until it is set, it is true exactly while the community is closed. Changed by: owner.'
        legal_hold:
          type: boolean
          description: 'legal_hold keeps deleted and replaced events for the operator''s export, until 30 days after it is turned off. It also pauses retention, and refuses vanishing and the community''s deletion. Changed by: owner.'
        provider_names:
          type: boolean
          description: 'provider_names gives everyone who uses company sign-in the name that the provider has for them. Changed by: owner.'
        provider_email:
          type: boolean
          description: 'provider_email sends email only to the address that the provider has verified for each person. Changed by: owner.'
        unknown_kinds:
          type: string
          description: 'unknown_kinds is allow, or registry-only to reject the kinds that the relay does not know. Changed by: operator.'
        allow_takeover:
          type: boolean
          description: 'allow_takeover lets a moderator take over a person''s channels and conversations, if a second moderator approves. Changed by: operator.'
        allow_lone_transfer:
          type: boolean
          description: 'allow_lone_transfer lets an owner replace a key or assign an imported author alone, while the community has no two moderators who could approve it. Imported authors need no such permission in its first 7 days. Changed by: operator.'
        allowed_access:
          items: {$ref: '#/components/schemas/Access'}
          type: array
          description: 'allowed_access lists the values of access that an owner may choose. Changed by: operator.'
        min_retention_days:
          type: integer
          description: 'min_retention_days is the shortest period that an owner may choose. Changed by: operator.'
        max_retention_days:
          type: integer
          description: 'max_retention_days is the longest period that an owner may choose, or 0 to allow forever. Changed by: operator.'
        approved_client_id:
          type: string
          description: 'approved_client_id lets an owner move the accounts of company sign-in to this client of their issuer, once. Whoever controls that client''s claims can then sign in as anyone. Changed by: operator.'
        auth_time_issuers:
          items: {type: string}
          type: array
          description: 'auth_time_issuers lists the issuers that have sent auth_time in an owner''s or admin''s sign-in. A sign-in at one of them is never recent without that claim. The relay adds the issuers, and the operator can only empty the list. Changed by: operator.'
        quotas:
          $ref: '#/components/schemas/Quotas'
          description: 'quotas holds the overrides of the relay''s default quotas, by name. 0 is unlimited. An update keeps the overrides that it does not name, and removes those that it sets to -1 or null. Changed by: operator.'
      type: object
      description: HostSettings changes the settings of the community at a hostname.
    Huddle:
      properties:
        id: {type: string, description: id is the id of the backing channel.}
        peers:
          additionalProperties: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: object
          description: peers maps the admission_id of each audio socket, as in kinds 48101 and 48102, to its participant.
      type: object
      required: [id, peers]
      description: Huddle is a running huddle.
    IDList:
      properties: {ids: {items: {type: string, pattern: '^[0-9a-f]{64}$'}, type: array}}
      type: object
      required: [ids]
      description: IDList lists events.
    Invite:
      properties:
        id:
          type: string
          description: id has the form of a UUID, and also identifies the invite in the audit log.
        role: {type: string, description: role is member or guest.}
        created_by: {type: string, pattern: '^[0-9a-f]{64}$'}
        created_at:
          type: integer
          description: created_at and expires_at are in Unix seconds.
        expires_at: {type: integer}
        uses:
          type: integer
          description: uses is the number of claims so far. use_count repeats it for Buzz's apps.
        use_count: {type: integer}
        max_uses:
          oneOf: [{type: integer}, {type: "null"}]
          description: max_uses is null for an unlimited invite.
        status:
          type: string
          description: status is always active, and revoked_at always null.
        revoked_at: {oneOf: [{type: integer}, {type: "null"}]}
        channels:
          items: {type: string}
          type: array
          description: channels holds the IDs of those of the invite's channels that the caller can see.
      type: object
      required:
        - id
        - role
        - created_by
        - created_at
        - expires_at
        - uses
        - use_count
        - max_uses
        - status
        - revoked_at
      description: Invite is an invite that can still be claimed.
    InviteCode:
      properties: {code: {type: string}}
      type: object
      required: [code]
      description: InviteCode is the secret of an invite.
    InviteList:
      properties:
        invites: {items: {$ref: '#/components/schemas/Invite'}, type: array}
        next_before:
          oneOf: [{type: string}, {type: "null"}]
          description: next_before is always null, because the list has one page.
      type: object
      required: [invites, next_before]
      description: InviteList lists invites.
    InviteRequest:
      properties:
        ttl_secs:
          type: integer
          description: ttl_secs is how long the code is valid. The default is three days, and the maximum is 30.
        max_uses:
          type: integer
          description: max_uses is the number of keys that can join with the code. The default is unlimited.
        role:
          type: string
          description: role is member, which is the default, or guest.
        channels:
          items: {type: string}
          type: array
          description: channels holds the IDs of up to 10 channels that a new guest joins. The caller must be an owner or admin of each, now and when the invite is used. A key that has been in the community before joins none. A member with a company account also joins them, and keeps their role.
        never_expires:
          type: boolean
          description: never_expires is always refused, even with confirm_never_expires.
        confirm_never_expires: {type: boolean}
      type: object
      description: InviteRequest limits a new invite. The zero value is valid.
    InviteSelector:
      properties: {id: {type: string}, code: {type: string}}
      type: object
      description: InviteSelector selects an invite by either its ID or its code.
    JoinPolicy:
      properties:
        terms_markdown:
          type: string
          description: terms_markdown and privacy_markdown are in Markdown. Either may be empty.
        privacy_markdown: {type: string}
        age_attestation_required:
          type: boolean
          description: age_attestation_required is set if users must confirm that they meet the minimum age.
        version: {type: string, description: version changes whenever the policy does.}
      type: object
      required: [terms_markdown, privacy_markdown, age_attestation_required, version]
      description: JoinPolicy holds the terms that a user must accept before claiming an invite.
    JoinPolicyResponse:
      properties: {policy: {$ref: '#/components/schemas/JoinPolicy'}}
      type: object
      description: JoinPolicyResponse holds the relay's policy, if it has one.
    KeyRequest:
      properties:
        recipient:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: recipient is a one-time key. The response has the hex secret key, encrypted with the exported key as the sender and this key as the recipient.
      type: object
      required: [recipient]
      description: KeyRequest asks for the caller's secret key.
    Keys:
      properties:
        p256dh: {type: string, description: p256dh is an uncompressed P-256 point.}
        auth: {type: string, description: auth is 16 bytes long.}
      type: object
      required: [p256dh, auth]
      description: Keys holds a subscription's encryption keys (RFC 8291), in base64url without padding.
    Login:
      properties:
        name: {type: string, description: name is the device's own claim.}
        network:
          type: string
          description: network is the device's IPv4 address or IPv6 prefix. same_network is true if the caller is in that network too.
        same_network: {type: boolean}
        recipient:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: recipient is the device's one-time key.
      type: object
      required: [name, network, same_network, recipient]
      description: Login describes a device that asks to be signed in.
    LoginApproval:
      properties:
        key:
          type: string
          description: key is the caller's hex secret key, encrypted from the caller to Login.Recipient (NIP-44). Only a browser that holds the key sends it, because the relay cannot sign for that person.
      type: object
      description: LoginApproval approves the login with a user code.
    Mark:
      properties:
        channel: {type: string}
        thread:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: thread is the ID of the thread's root, or zero for the top level.
        message:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: message is the last message that was read, or zero for everything so far.
        unread:
          type: boolean
          description: unread puts the position just before message. Without it, the position never moves back.
        follow:
          type: boolean
          description: follow starts or stops counting the replies of thread, and marks the existing replies as read. It cannot be combined with message.
        position:
          type: string
          description: position returns the timeline to an earlier state. It is an opaque value from [ReadResult], and cannot be combined with message or follow.
      type: object
      required: [channel]
      description: Mark moves a read position.
    MemberPage:
      properties:
        members: {items: {$ref: '#/components/schemas/CommunityMember'}, type: array}
        next: {type: string, description: next is empty on the last page.}
      type: object
      required: [members, next]
      description: MemberPage is a page of members.
    MemberRef:
      properties:
        community_id: {type: string}
        host: {type: string}
        pubkey: {type: string}
      type: object
      required: [pubkey]
      description: MemberRef selects a key in a community.
    MemberRequest:
      properties:
        community_id: {type: string}
        host: {type: string}
        pubkey: {type: string}
        role: {type: string, description: 'role is owner, admin, member or guest.'}
      type: object
      required: [pubkey, role]
      description: MemberRequest gives a key a role.
    Merge:
      properties:
        base:
          type: string
          description: base is the short name of the branch that has the changes now.
        commit:
          type: string
          description: commit is the ID of that branch's latest commit. After a fast-forward, it is the reviewed commit.
      type: object
      required: [base, commit]
      description: Merge is the result of a merge.
    MergeRequest:
      properties:
        branch:
          type: string
          description: branch is the short name of the branch to merge. The merge does not delete it.
        review:
          type: string
          description: review is the value from the Diff of branch and base that the caller has read. base may have moved since, if the merge still adds the same commits, and changes the same files in the same way.
        base:
          type: string
          description: base is the short name of the branch to merge into. The default is the default branch.
        author:
          type: string
          description: author is the name in a merge commit. Its email address always has the caller's public key.
      type: object
      required: [branch, review]
      description: MergeRequest describes a merge.
    MessageRequest:
      properties:
        channel:
          type: string
          description: channel is a channel's ID or name. Prefer the ID, because anyone can give the name to another channel.
        text:
          type: string
          description: text is Markdown. The relay adds a tag for each @Name, @group, @channel and @here in the text.
        reply_to:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: reply_to is the ID of a message in the channel. The new message joins its thread, and mentions its author.
      type: object
      required: [channel, text]
      description: MessageRequest describes a message to post.
    MirrorRequest:
      properties: {url: {type: string}}
      type: object
      required: [url]
      description: MirrorRequest names the file to copy.
    ModerationAction:
      properties:
        id: {type: string}
        actor_pubkey: {oneOf: [{type: string}, {type: "null"}]}
        action: {type: string}
        target_pubkey: {oneOf: [{type: string}, {type: "null"}]}
        target_event_id: {oneOf: [{type: string}, {type: "null"}]}
        public_reason: {oneOf: [{type: string}, {type: "null"}]}
        created_at: {type: string, format: date-time}
        command_id: {type: string}
        report_id: {type: string}
        subject: {type: string}
        expires_at: {type: string, format: date-time}
        channel_id:
          oneOf: [{type: string}, {type: "null"}]
          description: channel_id and the remaining fields are always null, because the log does not record them.
        reason_code: {oneOf: [{type: string}, {type: "null"}]}
        private_reason: {oneOf: [{type: string}, {type: "null"}]}
        matched_principal: {oneOf: [{type: string}, {type: "null"}]}
      type: object
      required:
        - id
        - actor_pubkey
        - action
        - target_pubkey
        - target_event_id
        - public_reason
        - created_at
        - channel_id
        - reason_code
        - private_reason
        - matched_principal
      description: ModerationAction is an entry of the moderation log. Keys and event IDs are in hex.
    MovedAccount:
      properties:
        from:
          type: string
          description: from and to are the subjects. to is absent if no pair names the account.
        to: {type: string}
        status:
          type: string
          description: status is moved, moved_back, corrected, already_moved, ambiguous, taken, unknown, unreadable or unlisted.
        pubkey:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: pubkey and email are the account's key and verified address, if it has them.
        email: {type: string}
      type: object
      required: [from, status]
      description: MovedAccount says what became of a pair or an account.
    MovedAccounts:
      properties:
        accounts:
          items: {$ref: '#/components/schemas/MovedAccount'}
          type: array
          description: accounts has an entry for each distinct pair, and for each other account of the old issuer.
        client_id:
          type: string
          description: client_id is set if the community uses the new issuer. Whoever manages that client can sign in as these people.
      type: object
      required: [accounts]
      description: MovedAccounts is the result of [MoveAccounts], or what the result would be.
    MovedWorkflow:
      properties:
        revision:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: revision is the ID of the bot's definition, a kind 30620 event.
        webhook_secret: {type: string}
        signing_secret: {type: string}
        warning: {type: string}
      type: object
      required: [revision]
      description: MovedWorkflow is the result of MoveWorkflow. A secret is present only if the call has generated it.
    Name:
      properties:
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        name:
          type: string
          description: name is one line of at most 80 characters. It is empty for a key that has only a standing.
        borrowed:
          type: boolean
          description: borrowed is true if another person had a similar name first. Clients should then show the end of the key beside the name.
        from_provider:
          type: boolean
          description: from_provider is true if the name comes from company sign-in, and the user cannot change it.
        owner:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: owner is set for an agent. A hosted agent's profile has no attestation that would name its owner.
        bot:
          type: boolean
          description: bot is true for one of the community's bots. Unlike the field in a profile, nobody else can claim it.
        standing:
          type: string
          description: standing is guest for a guest of the community, deactivated for a person without access, and otherwise absent. A replaced key has the standing of its replacement.
      type: object
      required: [pubkey, name, borrowed, from_provider]
      description: Name is the display name of a key.
    NameList:
      properties:
        names: {items: {$ref: '#/components/schemas/Name'}, type: array}
        events:
          items: {$ref: '#/components/schemas/Event'}
          type: array
          description: events answers NameLookup.Profiles. It has the profiles (kind 0), general statuses (30315) and archive announcements (8002) that the caller can read. Beyond 3 MiB, the largest events are left out.
      type: object
      required: [names]
      description: NameList holds names in no particular order.
    NameLookup:
      properties:
        pubkeys:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: pubkeys contains at most 500 keys.
        profiles:
          type: boolean
          description: profiles also asks for the events that describe the users. An API token cannot set it, and queries them.
      type: object
      required: [pubkeys]
      description: NameLookup selects users.
    NewInvite:
      properties:
        invite_id: {type: string, description: invite_id is as in Invite.}
        code: {type: string}
        expires_at: {type: integer, description: expires_at is in Unix seconds.}
        max_uses:
          oneOf: [{type: integer}, {type: "null"}]
          description: max_uses and uses_remaining are null for an unlimited invite.
        uses_remaining: {oneOf: [{type: integer}, {type: "null"}]}
        url: {type: string}
      type: object
      required: [invite_id, code, expires_at, max_uses, uses_remaining, url]
      description: NewInvite is an invite with its code, which the relay does not store.
    NotificationAccount:
      properties:
        hide_text:
          type: boolean
          description: hide_text repeats the community's setting hide_notification_text.
        preferences: {$ref: '#/components/schemas/Preferences'}
        devices:
          items: {$ref: '#/components/schemas/Device'}
          type: array
          description: devices is ordered by age, oldest first.
        email: {$ref: '#/components/schemas/Email'}
        push_key:
          type: string
          description: 'push_key is the community''s VAPID public key (RFC 8292): an uncompressed P-256 point in base64url.'
      type: object
      required: [hide_text, preferences, devices, email, push_key]
      description: NotificationAccount is a user's notification state in one community.
    NotificationLevel:
      type: string
      enum: [default, all, mentions, none]
      description: |-
        NotificationLevel selects the messages of a channel that notify.

        - `default` is All in a conversation, and Mentions elsewhere.
        - `all` adds every top-level message to Mentions.
        - `mentions` covers mentions, keywords, approval requests and replies in followed threads.
        - `none` mutes the channel.
    OAuthMetadata:
      properties:
        issuer: {type: string}
        authorization_endpoint: {type: string}
        token_endpoint: {type: string}
        registration_endpoint: {type: string}
        revocation_endpoint: {type: string}
        scopes_supported: {items: {type: string}, type: array}
        response_types_supported: {items: {type: string}, type: array}
        grant_types_supported: {items: {type: string}, type: array}
        token_endpoint_auth_methods_supported: {items: {type: string}, type: array}
        revocation_endpoint_auth_methods_supported: {items: {type: string}, type: array}
        code_challenge_methods_supported: {items: {type: string}, type: array}
        authorization_response_iss_parameter_supported:
          type: boolean
          description: authorization_response_iss_parameter_supported says that the redirect has the parameter iss (RFC 9207).
      type: object
      required:
        - issuer
        - authorization_endpoint
        - token_endpoint
        - registration_endpoint
        - revocation_endpoint
        - scopes_supported
        - response_types_supported
        - grant_types_supported
        - token_endpoint_auth_methods_supported
        - revocation_endpoint_auth_methods_supported
        - code_challenge_methods_supported
        - authorization_response_iss_parameter_supported
      description: OAuthMetadata is the document of RFC 8414, section 2.
    OffboardMemberRequest:
      properties:
        community_id: {type: string}
        host: {type: string}
        pubkeys:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: pubkeys has 1 to 20 keys. A replaced key stands for the person's current key.
        reason:
          type: string
          description: reason appears in the moderation log and the list of bans. It has at most 1,024 bytes.
        dry_run:
          type: boolean
          description: dry_run returns the consequences, and changes nothing.
      type: object
      required: [pubkeys]
      description: OffboardMemberRequest selects the people to offboard from a community.
    OffboardRequest:
      properties:
        pubkeys:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: pubkeys has 1 to 20 keys. A replaced key stands for the person's current key.
        reason:
          type: string
          description: reason appears in the moderation log and the list of bans. It has at most 1,024 bytes.
        dry_run:
          type: boolean
          description: dry_run returns the consequences, and changes nothing.
      type: object
      required: [pubkeys]
      description: OffboardRequest selects the people to offboard.
    OffboardedKey:
      properties:
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        name:
          type: string
          description: name can be empty. role is empty for a key that is not a member.
        role: {type: string}
      type: object
      required: [pubkey, name, role]
      description: OffboardedKey describes a key that an Offboarding concerns.
    Offboarding:
      properties:
        people:
          items: {$ref: '#/components/schemas/OffboardedKey'}
          type: array
          description: people holds the current keys of the people, with their roles.
        revoked:
          items: {type: string}
          type: array
          description: revoked names the kinds of things that stop acting for the people, such as "webhooks". It is the same for everyone, and does not say which of them a person has.
        admitted:
          items: {$ref: '#/components/schemas/OffboardedKey'}
          type: array
          description: admitted holds the members whom the people or their agents added, invited or gave a role, moderators first. These members keep their access, unless the request names them too.
        orphans:
          items: {$ref: '#/components/schemas/Orphan'}
          type: array
          description: orphans holds what loses its owner.
        bot_secrets:
          items: {$ref: '#/components/schemas/Orphan'}
          type: array
          description: bot_secrets holds the bots' tokens, webhooks and workflows whose secrets the people received. They keep working, so rotate them.
        truncated:
          type: boolean
          description: truncated is true if admitted, orphans or bot_secrets was cut at 1,000 elements.
      type: object
      required: [people, revoked, admitted, orphans, bot_secrets, truncated]
      description: Offboarding lists the consequences of offboarding people. It omits the private channels that the caller cannot read, and everything in them.
    OperatorKeyChange:
      properties:
        removed:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: removed is the former operator key, if the call has removed it.
        founder:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: founder is the owner for whom the community was created, if the relay has no record that this is an operator key. A key that was replaced before the relay kept such records has none.
      type: object
      description: OperatorKeyChange is the result of SetOperatorKey.
    Orphan:
      properties:
        type:
          type: string
          description: type is agent, channel, repository, token, webhook or workflow.
        id:
          type: string
          description: id is an agent's public key, a repository's name, or the id of a channel, token, webhook or workflow.
        name:
          type: string
          description: name and channel_name are empty for a bot's webhook or workflow in a channel that the caller cannot read.
        channel_name:
          type: string
          description: channel_name is the name of the channel of a repository, webhook or workflow.
        bot_name: {type: string, description: bot_name is set in BotSecrets.}
      type: object
      required: [type, id, name]
      description: Orphan is something whose owner is offboarded.
    OwnBan:
      properties:
        ends_at:
          type: integer
          description: ends_at is in Unix seconds. It is absent if the key is not banned, or is banned without an end.
      type: object
      description: OwnBan describes the caller's ban.
    OwnedCommunities:
      properties:
        owner_pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        max_communities_per_owner:
          type: integer
          description: max_communities_per_owner is 0 if there is no limit.
        communities: {items: {$ref: '#/components/schemas/OwnedCommunity'}, type: array}
      type: object
      required: [owner_pubkey, max_communities_per_owner, communities]
      description: OwnedCommunities lists the communities of one owner, except those that are being deleted.
    OwnedCommunity:
      properties:
        community_id: {type: string}
        host: {type: string}
        created_at: {type: string, format: date-time}
        archived_at: {oneOf: [{type: string, format: date-time}, {type: "null"}]}
      type: object
      required: [community_id, host, created_at, archived_at]
      description: OwnedCommunity is an entry of OwnedCommunities.
    OwnedRef:
      properties:
        community_id: {type: string}
        host: {type: string}
        owner_pubkey:
          type: string
          description: owner_pubkey is required, unless any_owner is set.
        any_owner: {type: boolean}
      type: object
      description: OwnedRef selects a community only if it has the expected owner.
    OwnerInvite:
      properties: {code: {type: string}}
      type: object
      required: [code]
      description: OwnerInvite is valid for a day.
    OwnerlessChannel:
      properties: {id: {type: string}, name: {type: string}, private: {type: boolean}}
      type: object
      required: [id, name, private]
      description: OwnerlessChannel is an entry of an OwnerlessPage.
    OwnerlessPage:
      properties:
        channels: {items: {$ref: '#/components/schemas/OwnerlessChannel'}, type: array}
        next:
          type: string
          description: next is the cursor of the next page. It is absent on the last page.
      type: object
      required: [channels]
      description: OwnerlessPage is a page of channels that have no owner with access.
    OwnerlessRef:
      properties:
        community_id: {type: string}
        host: {type: string}
        channel: {type: string, description: channel is the channel's ID.}
      type: object
      required: [channel]
      description: OwnerlessRef selects a channel that has no owner with access.
    PendingRetention:
      properties:
        starts_at:
          type: integer
          description: starts_at is when the shorter period starts, in Unix seconds.
        previous_days:
          type: integer
          description: previous_days is the period until then, or 0 for forever.
      type: object
      required: [starts_at, previous_days]
      description: PendingRetention describes the wait for a shorter retention period.
    PendingTransfer:
      properties:
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        successor: {type: string, pattern: '^[0-9a-f]{64}$'}
        mode: {$ref: '#/components/schemas/TransferMode'}
        recovery_code:
          type: string
          description: recovery_code is empty for a takeover and for an imported author.
        approved_by: {items: {type: string, pattern: '^[0-9a-f]{64}$'}, type: array}
        expires_at:
          type: string
          format: date-time
          description: expires_at is when the latest approval expires.
      type: object
      required: [pubkey, successor, mode, recovery_code, approved_by, expires_at]
      description: PendingTransfer holds the tags of a kind 9035 request that waits for approval.
    People:
      properties:
        people: {items: {$ref: '#/components/schemas/Person'}, type: array}
        next:
          type: string
          description: next is the value of the "after" parameter for the next page, or "" on the last page.
      type: object
      required: [people]
      description: People is one page of a community's people, ordered by ID.
    Person:
      properties:
        id: {type: string}
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        name: {type: string}
        email:
          type: string
          description: email is empty unless the provider has verified it.
        escrowed:
          type: boolean
          description: escrowed is true if the relay keeps the key.
        active:
          type: boolean
          description: active is false for a person who was deactivated through SCIM.
        access_until:
          type: integer
          description: access_until is when the lease expires, in Unix seconds, or 0 if it has expired.
        renews:
          type: boolean
          description: renews is true if the relay has a refresh token with which to extend the lease.
      type: object
      required: [id, pubkey, name, email, escrowed, active, access_until, renews]
      description: Person is an account that has signed in.
    PersonRef:
      properties:
        community_id: {type: string}
        host: {type: string}
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
      type: object
      required: [pubkey]
      description: PersonRef selects a person in a community.
    Placeholder:
      properties:
        id:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: id is the root's id.
        index:
          type: integer
          description: index is the placeholder's position among the page's messages and placeholders together, starting at 0.
        arrived_at:
          type: integer
          description: arrived_at is when the thread began, in Unix seconds.
      type: object
      required: [id, index, arrived_at]
      description: Placeholder stands for the missing root of a thread that still has replies.
    PolicyAcceptance:
      properties:
        code: {type: string, description: code is the invite's code.}
        policy_version: {type: string}
        age_confirmed: {type: boolean}
      type: object
      required: [code, policy_version]
      description: PolicyAcceptance is a user's consent to a version of the join policy.
    PolicyReceipt:
      properties: {receipt: {type: string}}
      type: object
      required: [receipt]
      description: PolicyReceipt is bound to an invite code, a community and a version of the policy.
    PostedMessage:
      properties: {id: {type: string, pattern: '^[0-9a-f]{64}$'}}
      type: object
      required: [id]
      description: PostedMessage identifies a new message.
    Preferences:
      properties:
        channels:
          additionalProperties: {$ref: '#/components/schemas/NotificationLevel'}
          type: object
          description: channels contains the notification levels that are not Default, by channel ID.
        before_mute:
          additionalProperties: {$ref: '#/components/schemas/NotificationLevel'}
          type: object
          description: before_mute contains the levels that muted channels had before, unless those were Default. A client that unmutes a channel sets that level again.
        keywords:
          items: {type: string}
          type: array
          description: keywords are in lowercase. They match whole words in the channels that the user has joined.
        quiet_hours: {$ref: '#/components/schemas/QuietHours'}
        paused_until:
          type: integer
          description: paused_until is the end of "do not disturb", in Unix seconds.
        updated_at:
          type: integer
          description: updated_at is when channels last changed, in Unix seconds.
        language:
          type: string
          description: language is the BCP 47 tag of the language of push notifications and email, such as zh-Hans. They are in English if it is absent, or if the relay has no texts for exactly that tag.
      type: object
      required: [channels, keywords, paused_until, updated_at]
      description: Preferences holds a user's choices for all of their devices and their email.
    PreferencesChange:
      properties:
        channels:
          additionalProperties: {$ref: '#/components/schemas/NotificationLevel'}
          type: object
        keywords: {items: {type: string}, type: array}
        quiet_hours: {$ref: '#/components/schemas/QuietHours'}
        paused_until: {type: integer}
        language:
          type: string
          description: language is a BCP 47 tag, or empty to remove it.
      type: object
      description: PreferencesChange updates Preferences. Absent fields and channels keep their values.
    Problem:
      properties:
        line: {type: integer}
        column: {type: integer}
        message: {type: string}
      type: object
      required: [line, column, message]
      description: Problem is an error in a definition. Line and Column start at 1.
    Provider:
      properties:
        issuer:
          type: string
          description: issuer is the provider's URL, exactly as it appears in ID tokens.
        confirm_issuer:
          type: string
          description: confirm_issuer repeats a new issuer, to confirm that the accounts at other issuers stay behind. The form ISSUER#CLIENT_ID also confirms a new client_id at an issuer that gives each client its own subjects. Without it, such a change fails with accounts_stranded. It is never returned.
        client_id:
          type: string
          description: client_id can change only with the operator's approval once the issuer has accounts here. See the setting approved_client_id.
        client_secret:
          type: string
          description: client_secret is never returned. Omit it to keep the current secret, unless issuer or client_id changes.
        scopes:
          items: {type: string}
          type: array
          description: scopes are requested in addition to openid. The default is profile, email and offline_access.
        prompt_consent:
          type: boolean
          description: prompt_consent sends prompt=consent, without which some providers issue no refresh token.
        groups_claim:
          type: string
          description: groups_claim names the claim that lists a person's groups. Dots select a nested claim. The default is "groups". A claim that people edit themselves, such as name, is refused here and in external_id_claim.
        external_id_claim:
          type: string
          description: external_id_claim names the claim that SCIM's externalId matches. The default is "sub".
        owner_groups:
          items: {type: string}
          type: array
          description: owner_groups and owner_emails make owners of the people who are in one of these groups, or have one of these verified addresses. Only the operator's declaration sets them. They are dropped if an owner changes issuer, client_id or groups_claim.
        owner_emails: {items: {type: string}, type: array}
        admin_groups:
          items: {type: string}
          type: array
          description: admin_groups, member_groups and guest_groups give their roles, in that order of precedence. If member_groups is empty, an account in none of the groups is a member. Otherwise it is refused.
        member_groups: {items: {type: string}, type: array}
        guest_groups: {items: {type: string}, type: array}
        domains:
          items: {type: string}
          type: array
          description: domains, unless it is empty, limits admins and members to verified addresses in these domains.
        admit_all:
          type: boolean
          description: admit_all confirms that every account at the provider can join. It must be true if member_groups and domains are both empty, and is ignored otherwise.
        required:
          type: boolean
          description: required denies access to members who have not signed in, except exempt_key. It needs a closed community.
        forbid_escrow:
          type: boolean
          description: forbid_escrow makes everyone link a key of their own.
        exempt_key:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: exempt_key is an owner's key for emergencies, which never depends on the provider. The default is the current emergency key, or else the caller's key. It is optional with owner_groups or owner_emails.
      type: object
      required:
        - issuer
        - client_id
        - scopes
        - prompt_consent
        - groups_claim
        - external_id_claim
        - admin_groups
        - member_groups
        - guest_groups
        - required
        - forbid_escrow
      description: Provider holds a community's settings. Only an owner can change them.
    Provisioning:
      properties:
        url:
          type: string
          description: url is the base url of the community's SCIM service.
        users:
          type: integer
          description: users and groups count what the identity provider has provisioned.
        groups: {type: integer}
        matched:
          type: integer
          description: matched counts the SCIM users who have signed in. unmatched counts the active people who have signed in but match no SCIM user. SCIM cannot deactivate those people.
        unmatched: {type: integer}
      type: object
      required: [url, users, groups, matched, unmatched]
      description: Provisioning is the state of a community's SCIM service.
    Published:
      properties:
        event_id: {type: string, pattern: '^[0-9a-f]{64}$'}
        accepted: {type: boolean}
        message: {type: string}
      type: object
      required: [event_id, accepted, message]
      description: Published is the equivalent of an OK message.
    PushApprovalRequest:
      properties:
        repository: {type: string, description: repository is the repository's name.}
      type: object
      required: [repository]
      description: PushApprovalRequest selects a repository that the caller's turn can clone.
    PushSubscription:
      properties:
        name: {type: string}
        endpoint: {type: string}
        keys: {$ref: '#/components/schemas/Keys'}
      type: object
      required: [name, endpoint, keys]
      description: PushSubscription registers a device. Endpoint and Keys match the fields of the Push API's PushSubscription.
    QuietHours:
      properties:
        start:
          type: string
          description: start and end have the form 15:04. The period spans midnight if end is before start.
        end: {type: string}
        time_zone:
          type: string
          description: time_zone is an IANA name, such as Europe/Berlin.
      type: object
      required: [start, end, time_zone]
      description: QuietHours is a daily period without notifications. The zero value means none.
    Quotas: {additionalProperties: {type: integer}, type: object}
    ReadResult:
      properties:
        previous:
          items: {$ref: '#/components/schemas/Mark'}
          type: array
          description: previous has one element for each mark that moved a position. Sending that element undoes the mark, whichever messages have been deleted since. It is empty on a relay without a key.
      type: object
      required: [previous]
      description: ReadResult is the outcome of a ReadUpdate.
    ReadUpdate:
      properties:
        marks: {items: {$ref: '#/components/schemas/Mark'}, type: array}
        client:
          type: string
          description: client lets a device recognize its own updates.
      type: object
      required: [marks]
      description: ReadUpdate moves read positions. It is also the content of a kind 20078 event.
    RecoverRequest:
      properties:
        commit:
          type: string
          description: commit is 7 to 40 hex digits of the ID of a commit or an annotated tag.
        branch:
          type: string
          description: branch is the short name of the new branch.
      type: object
      required: [commit, branch]
      description: RecoverRequest describes the branch to create.
    RecoveredCommit:
      properties:
        commit:
          type: string
          description: commit is the full ID of the new branch's commit.
      type: object
      required: [commit]
      description: RecoveredCommit is the result of recovering a commit.
    ReindexProgress:
      properties: {scanned: {type: integer}, done: {type: boolean}}
      type: object
      required: [scanned, done]
      description: ReindexProgress describes the latest rebuild.
    ReindexStarted:
      properties:
        events:
          type: integer
          description: events is the number of events to scan, or 0 if counting them took too long.
      type: object
      required: [events]
      description: ReindexStarted describes a rebuild that was just requested.
    ReinstateRequest:
      properties:
        community_id: {type: string}
        host: {type: string}
        person:
          type: string
          description: person is a public key, or names a company account by its verified email address, its ID, or its SCIM userName or externalId.
      type: object
      required: [person]
      description: ReinstateRequest selects a person in a community.
    Reinstatement:
      properties:
        pubkey:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: pubkey is absent if the person's account has no key. Their next sign-in then gives it one.
        role:
          type: string
          description: role is absent if the key is not a member, as after a ban of more than 30 days.
        unbanned:
          type: boolean
          description: unbanned is true if the key was banned, and reactivated if the account was deactivated.
        reactivated: {type: boolean}
        key_detached:
          type: boolean
          description: 'key_detached is true if the account had a key that the person could not use: a replaced key, or a key that a moderator chose and that has never signed in.'
      type: object
      required: [unbanned, reactivated, key_detached]
      description: Reinstatement says what ReinstateMember has changed. The flags are false if nothing kept the person out.
    Released:
      properties:
        host: {type: string}
        status:
          type: string
          description: status is released, or free if the hostname was not reserved.
      type: object
      required: [host, status]
      description: Released is the result of releasing a hostname.
    RemotePush:
      properties:
        repository:
          type: string
          description: repository is a URL, and branch is a short name.
        branch: {type: string}
        commit:
          type: string
          description: commit is the branch's new commit, in hex.
        accepted:
          type: boolean
          description: accepted is false before the push is sent. It is true in a second request, if the host has accepted the push. That request must repeat the other fields, and may arrive after the turn.
      type: object
      required: [repository, branch, commit]
      description: RemotePush describes a push to a Git host, as the harness has read it.
    RemoteUse:
      properties:
        fingerprint: {type: string, description: fingerprint repeats Turn.Fingerprint.}
        push:
          $ref: '#/components/schemas/RemotePush'
          description: push is absent for a fetch.
      type: object
      required: [fingerprint]
      description: RemoteUse describes a turn's use of a repository on a Git host.
    Removal:
      properties:
        removed:
          type: boolean
          description: removed is false if the key was in neither the community nor any of its channels.
        admitted_by:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: admitted_by is the owner through whom an agent still has access.
      type: object
      required: [removed]
      description: Removal is the result of removing a member.
    RenameRequest:
      properties:
        community_id: {type: string}
        host: {type: string}
        new_host:
          type: string
          description: new_host must be normalized. It is either free or one of the community's aliases.
      type: object
      required: [new_host]
      description: RenameRequest names a community and its next primary hostname.
    Renamed:
      properties:
        host: {type: string}
        status:
          type: string
          description: status is renamed, or unchanged if the hostname was already the primary one.
      type: object
      required: [host, status]
      description: Renamed is the result of changing a community's primary hostname.
    Report:
      properties:
        id:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: id and report_event_id are both the report's event id.
        report_event_id: {type: string, pattern: '^[0-9a-f]{64}$'}
        reporter_pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        target_kind: {type: string, description: 'target_kind is event, blob or pubkey.'}
        target: {type: string}
        channel_id:
          oneOf: [{type: string}, {type: "null"}]
          description: channel_id is null unless the moderator can read the reported event's channel.
        report_type: {type: string}
        note: {oneOf: [{type: string}, {type: "null"}]}
        status: {type: string}
        resolved_by: {oneOf: [{type: string}, {type: "null"}]}
        resolved_at: {oneOf: [{type: string, format: date-time}, {type: "null"}]}
        action_id:
          oneOf: [{type: string}, {type: "null"}]
          description: action_id is always null. Entries of the log refer to reports instead.
        created_at: {type: string, format: date-time}
        action: {type: string}
      type: object
      required:
        - id
        - report_event_id
        - reporter_pubkey
        - target_kind
        - target
        - channel_id
        - report_type
        - note
        - status
        - resolved_by
        - resolved_at
        - action_id
        - created_at
      description: Report is a NIP-56 report and its resolution.
    Repository:
      properties:
        channel:
          type: string
          description: channel is the ID of the channel whose members have access.
        default_branch:
          type: string
          description: default_branch need not exist, as in an empty repository.
        branches:
          items: {type: string}
          type: array
          description: branches and tags are sorted short names.
        tags: {items: {type: string}, type: array}
      type: object
      required: [channel, default_branch, branches, tags]
      description: Repository describes a Git repository.
    ResourceMetadata:
      properties:
        resource: {type: string}
        authorization_servers: {items: {type: string}, type: array}
        scopes_supported: {items: {type: string}, type: array}
      type: object
      required: [resource, authorization_servers, scopes_supported]
      description: ResourceMetadata is the document of RFC 9728, section 2.
    Restored:
      properties:
        warning:
          type: string
          description: warning says what did not come back with the item, if anything.
      type: object
      description: Restored is the result of a restore.
    RestoredRepository:
      properties:
        channel:
          type: string
          description: channel is the ID of the channel whose members have access again.
        listed:
          type: boolean
          description: listed is false if the repository's announcement is gone. Adopting the repository lists it again.
      type: object
      required: [channel, listed]
      description: RestoredRepository is the result of restoring a repository.
    Restriction:
      properties:
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        banned: {type: boolean}
        ban_expires_at: {oneOf: [{type: string, format: date-time}, {type: "null"}]}
        ban_reason: {oneOf: [{type: string}, {type: "null"}]}
        muted_until: {oneOf: [{type: string, format: date-time}, {type: "null"}]}
        mute_reason: {oneOf: [{type: string}, {type: "null"}]}
        role:
          type: string
          description: role is the community role that the user has, or gets back when the ban is lifted.
        rank:
          type: string
          description: rank is the user's role, or the one that the ban has removed. Only a higher role can lift the ban.
        removal_at:
          type: string
          format: date-time
          description: removal_at is the earliest time at which a ban without an end removes the user's role and memberships.
        removed:
          type: boolean
          description: removed is true once the ban has removed them.
        actor_pubkey:
          oneOf: [{type: string}, {type: "null"}]
          description: actor_pubkey and updated_at describe the newer of the ban and the timeout.
        updated_at: {type: string, format: date-time}
      type: object
      required:
        - pubkey
        - banned
        - ban_expires_at
        - ban_reason
        - muted_until
        - mute_reason
        - actor_pubkey
        - updated_at
      description: Restriction holds one user's ban, timeout or both.
    Retention:
      properties:
        days: {type: integer}
        channels:
          additionalProperties: {type: integer}
          type: object
          description: channels lists the channels with their own retention period, by ID.
        in_force:
          additionalProperties: {type: integer}
          type: object
          description: in_force has the periods that apply until a shorter one starts, by channel ID. The empty key is the community.
        expired:
          $ref: '#/components/schemas/Expired'
          description: expired is set only in a preview.
      type: object
      required: [days, channels]
      description: Retention holds periods in days. 0 means forever.
    RetentionChange:
      properties:
        host: {type: string}
        channel: {type: string}
        days:
          type: integer
          description: days is 0 for forever, and -1 for the community's period. A preview can omit it.
      type: object
      required: [host]
      description: RetentionChange sets a channel's retention period. A preview can omit the channel to try a period for the whole community.
    RevokedInvite:
      properties:
        id: {type: string}
        revoked_at: {type: integer, description: revoked_at is in Unix seconds.}
      type: object
      required: [id, revoked_at]
      description: RevokedInvite is the result of a revocation.
    Run:
      properties:
        id: {type: string, format: uuid}
        workflow_id: {type: string, format: uuid}
        version:
          type: string
          description: version is the hex id of the kind 30620 event that the run executes.
        trigger: {type: string}
        message_id:
          type: string
          description: message_id is the message that started the run, or the target of the reaction that did.
        status:
          $ref: '#/components/schemas/RunStatus'
          description: status is never StatusWaiting, which Buzz clients do not know. Such a run is reported as StatusRunning.
        current_step:
          type: integer
          description: current_step is a zero-based index. It equals the number of steps once the run completes.
        execution_trace: {items: {$ref: '#/components/schemas/StepResult'}, type: array}
        error_code: {type: string}
        error_message: {type: string}
        created_at: {type: integer}
        started_at: {oneOf: [{type: integer}, {type: "null"}]}
        completed_at: {oneOf: [{type: integer}, {type: "null"}]}
        continues_at:
          type: integer
          description: continues_at is the end of the current step's delay, or the time of its next attempt.
      type: object
      required:
        - id
        - workflow_id
        - version
        - trigger
        - status
        - current_step
        - execution_trace
        - created_at
        - started_at
        - completed_at
      description: Run is one execution of a workflow. Times are in Unix seconds.
    RunCursor:
      properties:
        before: {type: string, format: date-time}
        before_id: {type: string, format: uuid}
      type: object
      required: [before, before_id]
      description: RunCursor holds the query parameters for the next page of runs.
    RunList:
      properties:
        runs:
          items: {$ref: '#/components/schemas/Run'}
          type: array
          description: runs is ordered from newest to oldest.
        next:
          oneOf: [{$ref: '#/components/schemas/RunCursor'}, {type: "null"}]
          description: next is nil on the last page.
        skipped: {items: {$ref: '#/components/schemas/Skip'}, type: array}
      type: object
      required: [runs, next, skipped]
      description: RunList is a page of runs.
    RunStatus:
      type: string
      enum:
        - pending
        - running
        - waiting
        - waiting_approval
        - completed
        - failed
        - cancelled
        - skipped
        - granted
        - denied
        - expired
      description: RunStatus is the state of a run, step or approval.
    SearchHit:
      properties:
        event: {$ref: '#/components/schemas/Event'}
        edit:
          $ref: '#/components/schemas/Event'
          description: edit is the event's latest edit, if it has one.
        snippet: {items: {$ref: '#/components/schemas/Fragment'}, type: array}
      type: object
      required: [event, snippet]
      description: SearchHit is a matching event.
    SearchPage:
      properties:
        hits: {items: {$ref: '#/components/schemas/SearchHit'}, type: array}
        next_cursor: {type: string, description: next_cursor is empty on the last page.}
        any_word:
          type: boolean
          description: any_word is true if no event has all of the query's words. Each hit then has at least one word.
        searched_since:
          type: integer
          description: searched_since is set if the search stopped at its budget. Events from before this time, in Unix seconds, have not been searched yet. next_cursor continues with them.
        reindexing:
          type: boolean
          description: reindexing is true while the search index is being rebuilt, as after a restore. Older matches may be missing.
        invalid_filters:
          items: {type: string}
          type: array
          description: 'invalid_filters lists the query''s has:, before: and after: filters whose value is not valid, such as before:2026/01/31. The relay has searched for them as text.'
      type: object
      required: [hits]
      description: SearchPage is a page of matches.
    SearchRequest:
      properties:
        query:
          type: string
          description: query uses the syntax that search.md describes.
        prefix: {type: boolean, description: prefix treats the last word as a prefix.}
        sort:
          type: string
          description: sort is relevance, which is the default, or recent.
        kinds: {items: {type: integer}, type: array}
        channels: {items: {type: string}, type: array}
        limit: {type: integer, description: limit defaults to 20.}
        cursor: {type: string, description: cursor is the previous page's NextCursor.}
      type: object
      required: [query]
      description: SearchRequest selects a page of matches.
    SecretValue:
      properties:
        origin:
          type: string
          description: origin is a URL with the only scheme, host and port to which the secret may be sent.
        value: {type: string}
      type: object
      required: [origin, value]
      description: SecretValue is a secret to store.
    SessionRequest:
      properties:
        name:
          type: string
          description: name identifies the device in the list of sessions.
      type: object
      required: [name]
      description: SessionRequest describes a session to start.
    Settings:
      properties:
        name:
          type: string
          description: 'name is shown to clients (NIP-11). Changed by: moderator.'
        description:
          type: string
          description: 'description is shown to clients (NIP-11). Changed by: moderator.'
        icon:
          type: string
          description: 'icon is an http or https URL, an image as a data URL, or empty. Changed by: moderator.'
        min_pow:
          type: integer
          description: 'min_pow is the proof of work that events need, in bits (NIP-13). Changed by: moderator.'
        outgoing_webhooks:
          type: boolean
          description: 'outgoing_webhooks allows workflows to call other servers. Changed by: moderator.'
        downloads:
          type: string
          description: 'downloads is public, members or auto. Auto means members in a closed community, and public otherwise. Only the operator can choose public if allowed_access has neither open nor public. Changed by: moderator.'
        attachments:
          type: string
          description: 'attachments is local if messages may attach only the community''s files, or any. Changed by: moderator.'
        hide_notification_text:
          type: boolean
          description: 'hide_notification_text keeps message text out of push and email. They still name the author and the channel. Changed by: moderator.'
        default_channels:
          items: {type: string}
          type: array
          description: 'default_channels lists the IDs of up to 10 channels that new members join, except guests and agents. Any member must be able to join each channel. Changed by: moderator.'
        access:
          $ref: '#/components/schemas/Access'
          description: 'access says who can use the community. An owner chooses from allowed_access. Changed by: owner.'
        retention_days:
          type: integer
          description: 'retention_days is how long messages and files are kept, or 0 for forever. A shorter period starts after 7 days. An owner chooses between min_retention_days and max_retention_days. Changed by: owner.'
        agents:
          type: string
          description: 'agents is admit if a closed community admits its members'' agents (NIP-OA), or refuse. Changed by: owner.'
        session_days:
          type: integer
          description: 'session_days is the maximum age of a session. Lowering it also shortens the existing sessions. Changed by: owner.'
        token_days:
          type: integer
          description: 'token_days is the maximum age of an API token or an assistant''s grant. Lowering it also shortens the existing tokens and grants. Changed by: owner.'
        key_export:
          type: boolean
          description: 'key_export lets people export the key that the relay holds for them. An exported key cannot be revoked except by replacing it. Changed by: owner.'
        forbid_vanishing:
          type: boolean
          description: 'forbid_vanishing refuses requests to erase all of a user''s events (NIP-62), and to delete an account. Until it is set, it is true exactly while the community is closed. Changed by: owner.'
        legal_hold:
          type: boolean
          description: 'legal_hold keeps deleted and replaced events for the operator''s export, until 30 days after it is turned off. It also pauses retention, and refuses vanishing and the community''s deletion. Changed by: owner.'
        provider_names:
          type: boolean
          description: 'provider_names gives everyone who uses company sign-in the name that the provider has for them. Changed by: owner.'
        provider_email:
          type: boolean
          description: 'provider_email sends email only to the address that the provider has verified for each person. Changed by: owner.'
        unknown_kinds:
          type: string
          description: 'unknown_kinds is allow, or registry-only to reject the kinds that the relay does not know. Changed by: operator.'
        allow_takeover:
          type: boolean
          description: 'allow_takeover lets a moderator take over a person''s channels and conversations, if a second moderator approves. Changed by: operator.'
        allow_lone_transfer:
          type: boolean
          description: 'allow_lone_transfer lets an owner replace a key or assign an imported author alone, while the community has no two moderators who could approve it. Imported authors need no such permission in its first 7 days. Changed by: operator.'
        allowed_access:
          items: {$ref: '#/components/schemas/Access'}
          type: array
          description: 'allowed_access lists the values of access that an owner may choose. Changed by: operator.'
        min_retention_days:
          type: integer
          description: 'min_retention_days is the shortest period that an owner may choose. Changed by: operator.'
        max_retention_days:
          type: integer
          description: 'max_retention_days is the longest period that an owner may choose, or 0 to allow forever. Changed by: operator.'
        approved_client_id:
          type: string
          description: 'approved_client_id lets an owner move the accounts of company sign-in to this client of their issuer, once. Whoever controls that client''s claims can then sign in as anyone. Changed by: operator.'
        auth_time_issuers:
          items: {type: string}
          type: array
          description: 'auth_time_issuers lists the issuers that have sent auth_time in an owner''s or admin''s sign-in. A sign-in at one of them is never recent without that claim. The relay adds the issuers, and the operator can only empty the list. Changed by: operator.'
        quotas:
          $ref: '#/components/schemas/Quotas'
          description: 'quotas holds the overrides of the relay''s default quotas, by name. 0 is unlimited. An update keeps the overrides that it does not name, and removes those that it sets to -1 or null. Changed by: operator.'
      type: object
      description: Settings holds a community's settings. In an update, an absent field keeps its value. Each field is the column of ingest.communities that has its JSON name. The role tag is the lowest role that may change it. Only moderators see the operator's fields.
    SettingsView:
      properties:
        name:
          type: string
          description: 'name is shown to clients (NIP-11). Changed by: moderator.'
        description:
          type: string
          description: 'description is shown to clients (NIP-11). Changed by: moderator.'
        icon:
          type: string
          description: 'icon is an http or https URL, an image as a data URL, or empty. Changed by: moderator.'
        min_pow:
          type: integer
          description: 'min_pow is the proof of work that events need, in bits (NIP-13). Changed by: moderator.'
        outgoing_webhooks:
          type: boolean
          description: 'outgoing_webhooks allows workflows to call other servers. Changed by: moderator.'
        downloads:
          type: string
          description: 'downloads is public, members or auto. Auto means members in a closed community, and public otherwise. Only the operator can choose public if allowed_access has neither open nor public. Changed by: moderator.'
        attachments:
          type: string
          description: 'attachments is local if messages may attach only the community''s files, or any. Changed by: moderator.'
        hide_notification_text:
          type: boolean
          description: 'hide_notification_text keeps message text out of push and email. They still name the author and the channel. Changed by: moderator.'
        default_channels:
          items: {type: string}
          type: array
          description: 'default_channels lists the IDs of up to 10 channels that new members join, except guests and agents. Any member must be able to join each channel. Changed by: moderator.'
        access:
          $ref: '#/components/schemas/Access'
          description: 'access says who can use the community. An owner chooses from allowed_access. Changed by: owner.'
        retention_days:
          type: integer
          description: 'retention_days is how long messages and files are kept, or 0 for forever. A shorter period starts after 7 days. An owner chooses between min_retention_days and max_retention_days. Changed by: owner.'
        agents:
          type: string
          description: 'agents is admit if a closed community admits its members'' agents (NIP-OA), or refuse. Changed by: owner.'
        session_days:
          type: integer
          description: 'session_days is the maximum age of a session. Lowering it also shortens the existing sessions. Changed by: owner.'
        token_days:
          type: integer
          description: 'token_days is the maximum age of an API token or an assistant''s grant. Lowering it also shortens the existing tokens and grants. Changed by: owner.'
        key_export:
          type: boolean
          description: 'key_export lets people export the key that the relay holds for them. An exported key cannot be revoked except by replacing it. Changed by: owner.'
        forbid_vanishing:
          type: boolean
          description: 'forbid_vanishing refuses requests to erase all of a user''s events (NIP-62), and to delete an account. Until it is set, it is true exactly while the community is closed. Changed by: owner.'
        legal_hold:
          type: boolean
          description: 'legal_hold keeps deleted and replaced events for the operator''s export, until 30 days after it is turned off. It also pauses retention, and refuses vanishing and the community''s deletion. Changed by: owner.'
        provider_names:
          type: boolean
          description: 'provider_names gives everyone who uses company sign-in the name that the provider has for them. Changed by: owner.'
        provider_email:
          type: boolean
          description: 'provider_email sends email only to the address that the provider has verified for each person. Changed by: owner.'
        unknown_kinds:
          type: string
          description: 'unknown_kinds is allow, or registry-only to reject the kinds that the relay does not know. Changed by: operator.'
        allow_takeover:
          type: boolean
          description: 'allow_takeover lets a moderator take over a person''s channels and conversations, if a second moderator approves. Changed by: operator.'
        allow_lone_transfer:
          type: boolean
          description: 'allow_lone_transfer lets an owner replace a key or assign an imported author alone, while the community has no two moderators who could approve it. Imported authors need no such permission in its first 7 days. Changed by: operator.'
        allowed_access:
          items: {$ref: '#/components/schemas/Access'}
          type: array
          description: 'allowed_access lists the values of access that an owner may choose. Changed by: operator.'
        min_retention_days:
          type: integer
          description: 'min_retention_days is the shortest period that an owner may choose. Changed by: operator.'
        max_retention_days:
          type: integer
          description: 'max_retention_days is the longest period that an owner may choose, or 0 to allow forever. Changed by: operator.'
        approved_client_id:
          type: string
          description: 'approved_client_id lets an owner move the accounts of company sign-in to this client of their issuer, once. Whoever controls that client''s claims can then sign in as anyone. Changed by: operator.'
        auth_time_issuers:
          items: {type: string}
          type: array
          description: 'auth_time_issuers lists the issuers that have sent auth_time in an owner''s or admin''s sign-in. A sign-in at one of them is never recent without that claim. The relay adds the issuers, and the operator can only empty the list. Changed by: operator.'
        quotas:
          $ref: '#/components/schemas/Quotas'
          description: 'quotas holds the overrides of the relay''s default quotas, by name. 0 is unlimited. An update keeps the overrides that it does not name, and removes those that it sets to -1 or null. Changed by: operator.'
        editable:
          items: {type: string}
          type: array
          description: editable names the settings that the caller may change.
        declared:
          items: {type: string}
          type: array
          description: declared names the settings that only the operator's declaration can change. It has sign_in for all of company sign-in. declared_in says where the declaration is kept. Only moderators see either.
        declared_in: {type: string}
        pending_retention:
          $ref: '#/components/schemas/PendingRetention'
          description: pending_retention is present while retention_days has been shortened, and is not in force yet.
      type: object
      required: [editable]
      description: SettingsView is a community's settings as one caller sees them.
    SignInFinish:
      properties:
        code: {type: string}
        state: {type: string}
        device:
          type: string
          description: device identifies the new session in the person's list. The default is "Company sign-in".
      type: object
      required: [code, state]
      description: SignInFinish completes a sign-in. A state is accepted once.
    SignInFinished:
      properties:
        pubkey:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: pubkey is the person's key, and role is its role in the community.
        role: {type: string}
        session: {type: string, description: session is the secret of the new session.}
        escrowed:
          type: boolean
          description: escrowed is true if the relay keeps the key. Otherwise the person must keep a copy.
        name:
          type: string
          description: name and picture come from the provider. The client publishes them if the key has no profile. picture is a PNG or JPEG file, and is sent only at the first sign-in.
        picture: {type: string, contentEncoding: base64}
      type: object
      required: [pubkey, role, session, escrowed]
      description: SignInFinished is the response to [SignInFinish].
    SignInImpact:
      properties:
        unlinked:
          type: integer
          description: unlinked have no company account, so requiring sign-in ends their access until they link their keys. It omits agents and the emergency key, which is the caller's while there is no provider.
        escrowed:
          type: integer
          description: escrowed have a key that the relay holds. Without the provider or without escrow, they cannot sign in again.
        lapsed:
          type: integer
          description: lapsed have an account whose lease has ended, so removing the provider bans them.
      type: object
      required: [unlinked, escrowed, lapsed]
      description: SignInImpact counts members who are not banned.
    SignInInfo:
      properties:
        enabled:
          type: boolean
          description: enabled is true if the community has a provider.
        required:
          type: boolean
          description: required is true if members have no access until they sign in.
        escrow:
          type: boolean
          description: escrow is true if the relay keeps keys, so that a person can sign in without a key of their own.
      type: object
      required: [enabled, required, escrow]
      description: SignInInfo tells anyone how to sign in to a community.
    SignInReport:
      properties:
        id_token:
          type: object
          description: id_token and user_info are the provider's claims. user_info is absent if it was not needed or failed.
        user_info: {type: object}
        subject:
          type: string
          description: subject, name, email, external_id and groups are the values that the relay takes from the claims. email is empty unless the provider has verified it.
        name: {type: string}
        email: {type: string}
        external_id: {type: string}
        groups: {items: {type: string}, type: array}
        role:
          type: string
          description: role is the role that the settings give the account, or empty if they refuse it.
        renews:
          type: boolean
          description: renews is true if a renewal has succeeded and gave the same role.
        error:
          type: string
          description: error says why the sign-in or its renewal failed. It can quote the provider.
        warnings:
          items: {type: string}
          type: array
          description: warnings describe problems that do not prevent a sign-in.
      type: object
      required: [subject, name, email, external_id, role, renews]
      description: SignInReport is the result of a test.
    SignInStart:
      properties:
        link:
          type: boolean
          description: link makes the signing key the person's own. Otherwise it is a one-time key, and the relay keeps the person's key in escrow.
        again:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: again is the key of a person who signs in again. The provider is asked to authenticate them even if it remembers them, and an account with another key is refused. The result is a new session. The client then registers its push device with that one, and calls EndSession with the old one.
        ask:
          type: boolean
          description: ask refuses to create an account, with first_sign_in, if some members have not linked their keys. The client then asks whether the person is one of them. It has no effect if a member's key is being linked.
        move:
          type: boolean
          description: move, with link, moves an account that has another key to the signing key, which must be a member's. The provider is asked to authenticate the person again. The other key loses access, and keeps all that it has.
      type: object
      description: SignInStart begins a sign-in.
    SignInStarted:
      properties:
        url: {type: string, description: url is the provider's page.}
        state:
          type: string
          description: state accompanies the code. The client must ignore a code that comes with any other state.
      type: object
      required: [url, state]
      description: SignInStarted is the response to [SignInStart]. It is valid for ten minutes.
    SignInTest:
      properties:
        url: {type: string, description: url is the provider's page.}
        state: {type: string, description: state identifies the test.}
      type: object
      required: [url, state]
      description: SignInTest is a test that has started. It is valid for ten minutes.
    SignInTestFinish:
      properties:
        state: {type: string}
        confirmation:
          type: string
          description: confirmation is the code that the browser has shown.
      type: object
      required: [state, confirmation]
      description: SignInTestFinish completes a test. Only the owner who started it can.
    Skip:
      properties:
        reason: {type: string}
        count: {type: integer}
        message:
          type: string
          description: message, message_id and last_at (Unix seconds) describe the latest such trigger.
        message_id: {type: string}
        last_at: {type: integer}
      type: object
      required: [reason, count, message, last_at]
      description: Skip summarizes the triggers that started no run for one reason.
    StepResult:
      properties:
        step_id: {type: string}
        status: {$ref: '#/components/schemas/RunStatus'}
        output:
          type: object
          description: output holds strings, integers and Booleans.
        error:
          type: string
          description: error describes the last attempt if it failed. error_code has the same values as a run's.
        error_code: {type: string}
        attempts: {type: integer}
        started_at: {type: integer}
        completed_at: {type: integer}
      type: object
      required: [step_id, status]
      description: StepResult is the trace entry of one step. Times are in Unix seconds.
    SubjectPair:
      properties: {from: {type: string}, to: {type: string}}
      type: object
      required: [from, to]
      description: SubjectPair has one person's sub claims at two issuers.
    Submission:
      properties:
        id: {type: string, pattern: '^[0-9a-f]{64}$'}
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        created_at:
          type: integer
          description: created_at is in Unix seconds. The relay dates a bearer token's message if it has none, or has an Idempotency-Key.
        kind: {type: integer}
        tags: {items: {items: {type: string}, type: array}, type: array}
        content: {type: string}
        sig: {type: string, pattern: '^[0-9a-f]{128}$'}
      type: object
      required: [kind, tags, content]
      description: Submission is the form of an event to publish. With a bearer token, it needs only kind, tags and content. Any other caller must send all fields.
    Tag: {items: {type: string}, type: array}
    Tags: {items: {$ref: '#/components/schemas/Tag'}, type: array}
    TestEmail:
      properties: {address: {type: string}}
      type: object
      required: [address]
      description: TestEmail names a recipient.
    Text:
      properties: {text: {type: string}}
      type: object
      required: [text]
      description: Text is a plaintext or a NIP-44 payload.
    ThreadSummary:
      properties:
        root: {type: string, pattern: '^[0-9a-f]{64}$'}
        replies: {type: integer, description: replies counts the replies at any depth.}
        last_reply_at:
          type: integer
          description: last_reply_at is the created_at of the newest reply.
        participants:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: participants lists up to 10 authors of the newest 32 replies, most recent first.
        version:
          type: integer
          description: version rises with each change. A live summary (kind 39005) is newer if its created_at is higher.
      type: object
      required: [root, replies, last_reply_at, participants, version]
      description: ThreadSummary describes the replies of a thread.
    Token:
      properties:
        id: {type: string}
        token:
          type: string
          description: token is the credential. The relay returns it only when it creates the token.
        name: {type: string}
        issuer: {type: string, pattern: '^[0-9a-f]{64}$'}
        scopes: {items: {type: string}, type: array}
        channels:
          items: {type: string}
          type: array
          description: channels limits the token to these channel IDs, unless it is empty.
        created_at: {type: integer}
        expires_at: {type: integer}
        last_used_at:
          type: integer
          description: last_used_at is accurate to a minute. It is zero if the token was never used. A session counts as used when it opens a socket.
        parent:
          type: string
          description: parent is the id of the session that created this credential, if any. That session may have expired or been revoked since.
        kind:
          type: string
          description: kind is session, token, assistant, runner or turn. An assistant chooses its own name, which is not verified.
        host:
          type: string
          description: 'host is where an assistant received its authorization: a website''s host, a loopback address, or an app''s scheme such as "cursor://".'
        current:
          type: boolean
          description: current is true for the session that made the request.
      type: object
      required: [id, name, issuer, scopes, created_at, expires_at, kind]
      description: Token describes an API token or a session. Times are in Unix seconds.
    TokenList:
      properties:
        tokens: {items: {$ref: '#/components/schemas/Token'}, type: array}
        recent_sign_in_required:
          type: boolean
          description: recent_sign_in_required is true if the caller's session is too old for RevokeTokens. Sign in again before choosing what to keep, because RevokeTokens then also revokes the session that has been replaced.
      type: object
      required: [tokens]
      description: TokenList lists tokens.
    TokenRequest:
      properties:
        name:
          type: string
          description: name describes the token's purpose. It need not be unique.
        scopes: {items: {type: string}, type: array}
        channels:
          items: {type: string}
          type: array
          description: channels limits the token to these channel IDs, unless it is empty.
        ttl_secs:
          type: integer
          description: ttl_secs is the token's lifetime. Zero selects DefaultTokenTTL, or token_days if that is shorter.
      type: object
      required: [name, scopes]
      description: TokenRequest describes a token to create.
    ToolApprovalRequest:
      properties:
        tool: {type: string}
        arguments:
          type: string
          description: arguments is empty if the agent did not report any.
      type: object
      required: [tool, arguments]
      description: ToolApprovalRequest describes a tool call as the agent reported it.
    TransferList:
      properties:
        transfers: {items: {$ref: '#/components/schemas/PendingTransfer'}, type: array}
      type: object
      required: [transfers]
      description: TransferList holds the transfers that wait for approval.
    TransferMode:
      type: string
      enum: ["", unlink, takeover]
      description: |-
        TransferMode is the value of the transfer tag in kind 9035.

        - `` retires a key or imported author, and gives all of its access to the successor.
        - `unlink` is like TransferReplace, but the key's company account does not follow.
        - `takeover` gives a moderator the key's channels, and removes the key from the community.
    TransferRequest:
      properties:
        community_id: {type: string}
        host: {type: string}
        new_owner_pubkey: {type: string}
        expected_owner_pubkey:
          type: string
          description: expected_owner_pubkey is required, unless any_owner is set.
        any_owner:
          type: boolean
          description: any_owner replaces the longest-serving owner, if there is one.
      type: object
      required: [new_owner_pubkey]
      description: TransferRequest names a community's next owner.
    Transferred:
      properties:
        community_id: {type: string}
        new_owner_pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        status: {type: string, description: status is transferred or already_owner.}
        previous_owner: {type: string, pattern: '^[0-9a-f]{64}$'}
      type: object
      required: [community_id, new_owner_pubkey, status]
      description: Transferred is the result of a transfer.
    TrashErased:
      properties:
        warning:
          type: string
          description: warning is set if a hash was blocked, but no file had it.
      type: object
      description: TrashErased is the result of erasing an item.
    TrashItem:
      properties:
        type: {$ref: '#/components/schemas/TrashType'}
        id: {type: string}
        channel_name:
          type: string
          description: channel_name is the name of the channel, or of the one that has the message or the repository.
        deleted_at: {type: string, format: date-time}
        deleted_by:
          type: string
          description: deleted_by is a public key in hex. It is absent if no key is known.
      type: object
      required: [type, id, deleted_at]
      description: TrashItem describes an item without its content.
    TrashPage:
      properties:
        items: {items: {$ref: '#/components/schemas/TrashItem'}, type: array}
        next:
          type: string
          description: next continues the list. It is absent on the last page.
      type: object
      required: [items]
      description: TrashPage holds up to 1,000 items.
    TrashRequest:
      properties:
        community_id: {type: string}
        host: {type: string}
        type: {$ref: '#/components/schemas/TrashType'}
        id: {type: string}
      type: object
      required: [type, id]
      description: TrashRequest selects an item in a community's trash.
    TrashType:
      type: string
      enum: [channel, message, file, repository]
      description: |-
        TrashType is the type of an item in the trash.

        - `channel` has the ID that h tags use.
        - `message` is any event that a moderator has removed. It has the event's ID.
        - `file` has its SHA-256 as its ID.
        - `repository` has its name as its ID.
    TreeEntry:
      properties:
        name:
          type: string
          description: name is a Go string literal, such as "b\xfcro.txt" with the quotes, if the name is not UTF-8 or starts with a quote. The segments of every path in requests and responses have this form.
        type:
          type: string
          description: type is directory, file, symlink or submodule.
        id:
          type: string
          description: id is the id of the Git object. A submodule's id names a commit in another repository.
        size:
          type: integer
          description: size is in bytes. It is 0 for a directory or a submodule.
      type: object
      required: [name, type, id, size]
      description: TreeEntry is an item in a directory.
    Triggered:
      properties:
        run_id: {type: string, format: uuid}
        workflow_id: {type: string, format: uuid}
        status: {$ref: '#/components/schemas/RunStatus'}
      type: object
      required: [run_id, workflow_id, status]
      description: Triggered identifies the run that a request started.
    Turn:
      properties:
        id:
          type: string
          description: id differs between the attempts at one prompt.
        token:
          type: string
          description: token is the turn's credential. It reads only what every reader of the thread may read.
        channel: {type: string}
        fingerprint:
          type: string
          description: fingerprint identifies channel, as in Agent.Fingerprints. A direct message channel has none.
        withheld_fingerprint:
          type: string
          description: withheld_fingerprint replaces fingerprint if channel has readers who may not clone its repositories, because they cannot join it. The turn must then get none from a Git host either.
        thread:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: thread is the id of the thread's root, which can be the prompt itself.
        prompt:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: prompt is the id of the message to answer.
        asker:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: asker is the person who wrote the first prompt, before any handoffs between agents. If a workflow wrote that prompt, asker is the workflow's owner.
        person:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: 'person is the key by which limits count: the owner of asker if asker is an agent, and otherwise asker.'
        shared:
          type: boolean
          description: shared is true if others than its owner may prompt the agent. One person must then not get all of its slots.
        workflow:
          type: string
          description: workflow is the id of the workflow that wrote the first prompt, if any. Other people may have chosen parts of that prompt, so the turn must not share files with the turns that asker has prompted in person.
        template:
          type: string
          description: template is the text that a workflow's owner wrote, if the prompt is from a workflow.
        channels:
          items: {type: string}
          type: array
          description: channels are the IDs of the channels that the credential can read now.
        guests:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: guests are the community's guests in channel, even banned ones. A turn must not receive files from before one of them joined, because the files can hold what that guest may not read.
        conversation:
          type: string
          description: conversation identifies the thread, in 32 hex digits. A direct message channel counts as one thread.
        direct:
          type: boolean
          description: direct is true in a direct message channel. There, the reply to a top-level prompt starts no thread.
        instructions:
          type: string
          description: instructions are the owner's standing instructions.
        attempt:
          type: integer
          description: attempt counts from 1. An earlier attempt may have done part of the work.
        worked_seconds:
          type: integer
          description: worked_seconds is the highest TurnRenewal.WorkedSeconds of the earlier attempts.
        continues:
          type: boolean
          description: continues is true if the agent has worked in this conversation before.
        corrects:
          type: boolean
          description: corrects is true if the prompt arrived during the asker's previous turn in the conversation. That turn may have yielded to it.
        may_push:
          type: boolean
          description: may_push is true if both the asker and the agent could push to the repositories of channel when the turn started. The relay checks each push again.
        branch:
          type: string
          description: branch is the short name of the only branch that the credential can push.
        repositories:
          items: {$ref: '#/components/schemas/TurnRepository'}
          type: array
          description: repositories lists the repositories that the credential can clone, up to 50. Those of channel come first.
      type: object
      required:
        - id
        - token
        - channel
        - thread
        - prompt
        - asker
        - channels
        - conversation
        - attempt
        - branch
      description: Turn is an agent's work on one prompt.
    TurnApproval:
      properties:
        id: {type: string}
        status:
          type: string
          description: status is "pending", "granted", "denied" or "expired". A held event is committed before it is "granted".
        result:
          type: string
          description: result is the text of a held event's OK message. For a conversation, it has the channel's id. Publishing the event again returns it too.
      type: object
      required: [id, status]
      description: TurnApproval is a question to an agent's owner.
    TurnClaim:
      properties:
        agent: {type: string, pattern: '^[0-9a-f]{64}$'}
        name: {type: string}
        turn:
          $ref: '#/components/schemas/Turn'
          description: turn is absent if no prompt arrived in time.
      type: object
      required: [agent, name]
      description: TurnClaim is the result of ClaimTurn.
    TurnList:
      properties: {turns: {items: {$ref: '#/components/schemas/TurnStatus'}, type: array}}
      type: object
      required: [turns]
      description: TurnList lists turns.
    TurnOrder:
      properties:
        stop:
          type: boolean
          description: stop is true if the turn is over, for example because someone stopped it. The relay has then posted the reason, and the credential no longer works.
        waiting:
          type: boolean
          description: waiting is true while one of the turn's approvals is pending. The approval's deadline then replaces any timeout of the harness.
        yield:
          type: boolean
          description: yield is true if the asker has sent a newer prompt in the conversation. The harness should let the running command complete, and then finish the turn with TurnResult.Yielded. It should not wait for an approval.
      type: object
      required: [stop]
      description: TurnOrder tells a harness whether to go on.
    TurnProgress:
      properties:
        plan: {items: {$ref: '#/components/schemas/TurnStep'}, type: array}
        tools:
          items: {$ref: '#/components/schemas/TurnStep'}
          type: array
          description: tools lists the latest 100 tool calls, oldest first. omitted is the number of earlier calls.
        omitted: {type: integer}
        text: {type: string, description: text is the agent's latest narration.}
        reply:
          type: string
          description: reply is the finished reply, while the harness saves the turn's files. StopTurn posts it. A TurnStatus omits it.
      type: object
      description: TurnProgress is a snapshot of a turn's work, as the agent reported it.
    TurnRenewal:
      properties:
        plan: {items: {$ref: '#/components/schemas/TurnStep'}, type: array}
        tools:
          items: {$ref: '#/components/schemas/TurnStep'}
          type: array
          description: tools lists the latest 100 tool calls, oldest first. omitted is the number of earlier calls.
        omitted: {type: integer}
        text: {type: string, description: text is the agent's latest narration.}
        reply:
          type: string
          description: reply is the finished reply, while the harness saves the turn's files. StopTurn posts it. A TurnStatus omits it.
        tokens:
          type: integer
          description: tokens is the number of the model's tokens that the turn has used so far.
        worked_seconds:
          type: integer
          description: worked_seconds is the time for which all attempts have worked on the prompt, apart from waits.
      type: object
      required: [tokens]
      description: TurnRenewal reports a turn's progress.
    TurnRepository:
      properties:
        owner: {type: string, pattern: '^[0-9a-f]{64}$'}
        name: {type: string}
        channel:
          type: string
          description: channel is the ID of the repository's channel. A push outside the turn's channel needs an approval.
        default_branch: {type: string}
        has_branch:
          type: boolean
          description: has_branch is true if the turn's branch exists in the repository.
        may_push:
          type: boolean
          description: may_push is like Turn.MayPush, for the repository's channel.
        trusted:
          type: boolean
          description: trusted is true if owner is the agent's owner, the asker, or an admin of the repository's channel or of the community. Any member can create a repository, so a harness must not apply another one's settings by itself.
      type: object
      required: [owner, name, channel, default_branch]
      description: TurnRepository is a Git repository that a turn can clone.
    TurnResult:
      properties:
        text:
          type: string
          description: text is the reply. The relay truncates it to 64 KiB, and adds a p tag for each @Name.
        error:
          type: string
          description: error is set if the turn failed. The relay adds up to 1,000 characters of it to the reply.
        yielded:
          type: boolean
          description: yielded is true if the turn stopped early because of TurnOrder.Yield. The reply then says so and hands off to no agent, and the turn's pending approvals expire.
        progress:
          $ref: '#/components/schemas/TurnProgress'
          description: progress is the last snapshot, which becomes the turn's record. The default is the snapshot from the last renewal.
        attachments:
          items: {items: {type: string}, type: array}
          type: array
          description: attachments are NIP-92 imeta tags, for files that the turn uploaded.
        input_tokens:
          type: integer
          description: input_tokens and output_tokens are the model's use in the whole turn.
        output_tokens: {type: integer}
      type: object
      required: [text, input_tokens, output_tokens]
      description: TurnResult is the outcome of a turn.
    TurnStatus:
      properties:
        turn:
          type: string
          description: turn is the ID of the latest attempt. It is empty until the turn starts.
        agent: {type: string, pattern: '^[0-9a-f]{64}$'}
        asker: {type: string, pattern: '^[0-9a-f]{64}$'}
        owner: {type: string, pattern: '^[0-9a-f]{64}$'}
        thread: {type: string, pattern: '^[0-9a-f]{64}$'}
        prompt: {type: string, pattern: '^[0-9a-f]{64}$'}
        state:
          type: string
          description: state is "queued", "offline", "working" or "waiting". A finished turn is "done", "failed" or "stopped".
        attempts:
          type: integer
          description: attempts is the number of times that the turn has started. tools has the calls of all attempts.
        plan: {items: {$ref: '#/components/schemas/TurnStep'}, type: array}
        tools:
          items: {$ref: '#/components/schemas/TurnStep'}
          type: array
          description: tools lists the latest 100 tool calls, oldest first. omitted is the number of earlier calls.
        omitted: {type: integer}
        text: {type: string, description: text is the agent's latest narration.}
        reply:
          type: string
          description: reply is the finished reply, while the harness saves the turn's files. StopTurn posts it. A TurnStatus omits it.
      type: object
      required: [turn, agent, asker, owner, thread, prompt, state, attempts]
      description: TurnStatus describes a turn to the readers of its thread. It is also the content of events of kinds 24201 and 44201. It omits the output of tool calls.
    TurnStep:
      properties:
        title: {type: string}
        status:
          type: string
          description: status is "pending", "in_progress", "completed" or "failed".
        output:
          type: string
          description: output is the text that a tool call printed, or the change that it made. Beyond 2 KiB, its middle is left out. The relay returns it only from GetTurnOutput.
        by_harness:
          type: boolean
          description: by_harness is true for what the harness itself has seen, such as a push or a refusal. The agent's program chooses the text of all other steps.
      type: object
      required: [title, status]
      description: TurnStep is an entry of an agent's plan, or a tool call.
    Unread:
      properties:
        channel: {type: string}
        thread:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: thread is the ID of the thread's root, or zero for the top level.
        unread:
          type: integer
          description: unread includes mentions. Both stop at MaxUnreadCount.
        mentions: {type: integer}
        first_unread: {type: string, pattern: '^[0-9a-f]{64}$'}
        last_unread: {type: string, pattern: '^[0-9a-f]{64}$'}
        mention_ids:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: mention_ids lists the newest unread mentions, oldest first. An edit that adds a mention is listed too.
      type: object
      required: [channel, unread, mentions, first_unread, last_unread, mention_ids]
      description: Unread describes the unread messages of a timeline.
    UnreadSummary:
      properties:
        channels: {items: {$ref: '#/components/schemas/Unread'}, type: array}
        threads: {items: {$ref: '#/components/schemas/Unread'}, type: array}
        following:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: following lists the roots of the threads whose replies count, whether or not any are unread, most recently active first.
        unanswered:
          items: {type: string, pattern: '^[0-9a-f]{64}$'}
          type: array
          description: unanswered lists the user's newest 100 messages and mentions that have no replies. Their first replies will count.
        limited_to:
          items: {type: string}
          type: array
          description: limited_to lists the IDs of the only channels that the caller's credential can read, if it has such a limit.
      type: object
      required: [channels, threads, following, unanswered]
      description: UnreadSummary lists the timelines that have unread messages, most recent first.
    Usage:
      properties:
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        blobs: {type: integer}
        bytes: {type: integer}
        quota: {type: integer}
        keys: {items: {$ref: '#/components/schemas/Usage'}, type: array}
        waiting_bytes:
          type: integer
          description: waiting_bytes is the size of a community's deleted files and Git packs, which the relay keeps for seven days. It does not count toward bytes, but uploads are refused once it reaches quota.
      type: object
      required: [blobs, bytes, quota]
      description: Usage is the storage that a community or one of its keys uses.
    User:
      properties:
        pubkey: {type: string, pattern: '^[0-9a-f]{64}$'}
        name:
          type: string
          description: name is the profile's display name, cut at 256 bytes. Names are not unique.
        role:
          type: string
          description: role is the channel role in a list of a channel's members, and the community role in other lists. Guests see only their own role in the community.
        deactivated:
          type: boolean
          description: deactivated marks a channel's member who is banned, or is the agent of a banned owner.
      type: object
      required: [pubkey]
      description: User is an entry of a list of people.
    UserPage:
      properties:
        users: {items: {$ref: '#/components/schemas/User'}, type: array}
        total:
          type: integer
          description: total is the community's number of members. Only the first page of an unfiltered ListMembers has it.
        next:
          type: string
          description: next is the cursor of the next page. It is absent on the last page.
      type: object
      required: [users]
      description: UserPage is a page of people.
    Validation:
      properties: {problems: {items: {$ref: '#/components/schemas/Problem'}, type: array}}
      type: object
      required: [problems]
      description: Validation lists the first problem of a definition, if it has one.
    Webhook:
      properties:
        id: {type: string, format: uuid}
        channel: {type: string}
        channel_name: {type: string, description: channel_name is set only in lists.}
        hidden:
          type: boolean
          description: hidden is set if the caller cannot read the channel. Then only id, creator and issued_by have values.
        name: {type: string}
        creator:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: creator is the user or bot whose permissions apply to the webhook's messages.
        created_at: {type: integer}
        issued_by:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: issued_by is the person who received the secret of a bot's webhook.
        last_posted_at:
          type: integer
          description: last_posted_at is 0 if the webhook has never posted.
        last_problem:
          type: string
          description: last_problem says why the latest request that failed was refused, or what its message lost. A later success does not clear it.
        last_problem_at:
          type: integer
          description: last_problem_at is 0 if there has been no problem.
        paused:
          type: boolean
          description: paused is set while the channel is archived or the creator cannot post there as an admin.
        url:
          type: string
          description: url contains secret. Both are set only in the response that creates the webhook or rotates its secret.
        secret:
          type: string
          description: secret also works as a Bearer token, and is the key of GitHub's signatures.
      type: object
      required: [id, channel, name, creator, created_at, last_posted_at, paused]
      description: Webhook describes an incoming webhook. Times are in Unix seconds.
    WebhookList:
      properties:
        webhooks:
          items: {$ref: '#/components/schemas/Webhook'}
          type: array
          description: webhooks is sorted oldest first for a channel, and by ID for the community.
        next:
          type: string
          format: uuid
          description: next is set if more webhooks may follow.
      type: object
      required: [webhooks]
      description: WebhookList lists webhooks.
    WebhookMove:
      properties: {bot: {type: string, pattern: '^[0-9a-f]{64}$'}}
      type: object
      required: [bot]
      description: WebhookMove selects a webhook and the bot that takes it over.
    WebhookRequest:
      properties:
        channel:
          type: string
          description: channel is the ID of a channel that the caller owns or administers.
        name:
          type: string
          description: name is shown as the author of the webhook's messages.
      type: object
      required: [channel, name]
      description: WebhookRequest describes a webhook to create.
    WorkflowMove:
      properties:
        bot: {type: string, pattern: '^[0-9a-f]{64}$'}
        source:
          type: string
          description: source replaces the workflow's YAML, unless it is empty.
        revision:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: revision, if set, is the id of the definition that the caller has read. The move fails if that was replaced.
        rotate_secrets:
          type: boolean
          description: rotate_secrets replaces the secret of the workflow's URL and the key that signs its requests.
      type: object
      required: [bot]
      description: WorkflowMove selects a workflow and the bot that takes it over, or already has it.
    WorkflowSecret:
      properties:
        name: {type: string}
        origin:
          type: string
          description: origin is the only scheme, host and port to which the secret is sent.
        updated_at: {type: integer, description: updated_at is in Unix seconds.}
      type: object
      required: [name, origin, updated_at]
      description: WorkflowSecret describes a stored secret. No API returns its value.
    WorkflowState:
      properties:
        suspended:
          type: boolean
          description: suspended reports whether a channel admin has disabled the workflow.
        secrets:
          items: {$ref: '#/components/schemas/WorkflowSecret'}
          type: array
          description: secrets is sorted by name. It is empty for all users except the workflow's owner.
      type: object
      required: [suspended, secrets]
      description: WorkflowState holds the state of a workflow that is not part of its definition.
    WorkflowStatus:
      properties:
        id: {type: string, format: uuid}
        channel:
          type: string
          description: channel tells apart the workflows that share an id.
        disabled:
          type: boolean
          description: disabled is set from DisableWorkflow until EnableWorkflow.
        revoked:
          type: boolean
          description: revoked is set if the session that saved the workflow was revoked. Its owner must keep it, or save it again.
        owner_lacks_access:
          type: boolean
          description: owner_lacks_access is set if the owner cannot post in the channel, or lacks the role that a step needs.
        next_run_at:
          type: integer
          description: next_run_at is a schedule's next instant, in Unix seconds. It is absent if anything stops the workflow.
      type: object
      required: [id, channel]
      description: 'WorkflowStatus lists what stops a workflow, apart from "enabled: false" in its definition.'
    WorkflowStatusList:
      properties:
        statuses: {items: {$ref: '#/components/schemas/WorkflowStatus'}, type: array}
      type: object
      required: [statuses]
      description: WorkflowStatusList is the result of ListWorkflowStatuses.
  securitySchemes:
    apiToken:
      description: An API token with one of the scopes.
      scheme: bearer
      type: http
    blossom:
      description: A kind 24242 event in base64 (BUD-11).
      scheme: Nostr
      type: http
    nip98:
      description: A kind 27235 event in base64 (NIP-98).
      scheme: Nostr
      type: http
