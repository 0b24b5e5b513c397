openapi: "3.1.0"
info:
  title: Apiary HTTP API
  version: 0.1.0
  description: The hostname selects the community. The linked pages describe permissions and limits.
servers: [{url: "http://localhost:3000"}]
security: [{nip98: []}]
tags:
  - {name: Relay, externalDocs: {url: http-api.md}}
  - {name: Events, externalDocs: {url: http-api.md}}
  - {name: Reading, externalDocs: {url: read-state.md}}
  - {name: Tokens, externalDocs: {url: http-api.md}}
  - {name: Moderation, externalDocs: {url: http-api.md}}
  - {name: Invites, externalDocs: {url: http-api.md}}
  - {name: Groups, externalDocs: {url: ../how-to/groups.md}}
  - {name: SCIM, externalDocs: {url: ../how-to/scim.md}}
  - {name: Sign-in, externalDocs: {url: http-api.md}}
  - {name: Audit, externalDocs: {url: audit.md}}
  - {name: Workflows, externalDocs: {url: workflows.md}}
  - {name: Webhooks, externalDocs: {url: ../how-to/webhooks.md}}
  - {name: Notifications, externalDocs: {url: ../how-to/notifications.md}}
  - {name: Media, externalDocs: {url: media.md}}
  - {name: Git, externalDocs: {url: git.md}}
  - name: Operator
    externalDocs: {url: http-api.md}
    description: "Served only on operator hosts, which also serve the relay-wide audit log."
paths:
  /:
    get:
      tags: [Relay]
      summary: "Open a WebSocket, or get the NIP-11 document or the web app"
      security: []
      responses:
        "200": {description: OK, content: {application/nostr+json: {}, text/html: {}}}
        "101": {description: Switching Protocols}
        default: {$ref: "#/components/responses/Error"}
    post:
      tags: [Moderation]
      summary: Call a NIP-86 management method
      requestBody:
        content:
          application/nostr+json+rpc:
            schema:
              type: object
              required: [method]
              properties: {method: {type: string}, params: {type: array, items: {}}}
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {type: object, properties: {result: {}}}}}
        default: {$ref: "#/components/responses/Error"}
  "/assets/{file}":
    parameters: [{name: file, in: path, required: true, schema: {type: string}}]
    get:
      tags: [Relay]
      summary: Get a file of the web app
      security: []
      responses:
        "200": {description: OK, content: {"*/*": {}}}
        default: {$ref: "#/components/responses/Error"}
  /sw.js:
    get:
      tags: [Relay]
      summary: Get the web app's service worker
      security: []
      responses:
        "200": {description: OK, content: {text/javascript: {}}}
        default: {$ref: "#/components/responses/Error"}
  /manifest.webmanifest:
    get:
      tags: [Relay]
      summary: Get the web app's manifest
      security: []
      responses:
        "200": {description: OK, content: {application/manifest+json: {}}}
        default: {$ref: "#/components/responses/Error"}
  /info:
    get:
      tags: [Relay]
      summary: Get the NIP-11 document
      security: []
      responses:
        "200": {description: OK, content: {application/nostr+json: {}}}
        default: {$ref: "#/components/responses/Error"}
  /.well-known/nostr.json:
    get:
      tags: [Relay]
      summary: Resolve a NIP-05 name
      security: []
      parameters: [{name: name, in: query, schema: {type: string}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema: {type: object, properties: {names: {type: object}, relays: {type: object}}}
        default: {$ref: "#/components/responses/Error"}
  /pair:
    get:
      tags: [Relay]
      summary: Open a WebSocket for device pairing
      security: []
      responses: {"101": {description: Switching Protocols}, default: {$ref: "#/components/responses/Error"}}
  /huddle/{channel}/audio:
    get:
      tags: [Relay]
      summary: Open the audio WebSocket of a huddle
      description: The client authenticates on the socket. See huddles.md for the protocol.
      security: []
      parameters:
        - {name: channel, in: path, required: true, description: The ID of the backing channel., schema: {type: string}}
      responses: {"101": {description: Switching Protocols}, default: {$ref: "#/components/responses/Error"}}
  /events:
    post:
      tags: [Events]
      summary: Publish an event
      security: [{nip98: []}, {apiToken: ["messages:write"]}]
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Event"}}}}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  event_id: {$ref: "#/components/schemas/Hex32"}
                  accepted: {type: boolean}
                  message: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /query:
    post:
      tags: [Events]
      summary: Query stored events
      security: [{nip98: []}, {apiToken: ["messages:read"]}]
      requestBody:
        content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Filter"}}}}
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Event"}}}}
        default: {$ref: "#/components/responses/Error"}
  /count:
    post:
      tags: [Events]
      summary: Count stored events
      security: [{nip98: []}, {apiToken: ["messages:read"]}]
      requestBody:
        content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Filter"}}}}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema: {type: object, properties: {count: {type: integer}, hll: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
  /search:
    post:
      tags: [Events]
      summary: "Search text, with highlights"
      security: [{nip98: []}, {apiToken: ["messages:read"]}]
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [query]
              properties:
                query: {type: string}
                prefix: {type: boolean}
                sort: {enum: [relevance, recent]}
                kinds: {type: array, items: {type: integer}}
                channels: {type: array, items: {type: string}}
                limit: {type: integer}
                cursor: {type: string}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  hits: {type: array, items: {$ref: "#/components/schemas/Hit"}}
                  next_cursor: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /api/ids/{prefix}:
    get:
      tags: [Events]
      summary: Complete a short event ID
      parameters: [{name: prefix, in: path, required: true, schema: {type: string, pattern: "^[0-9a-f]{8,64}$"}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema: {type: object, properties: {ids: {type: array, items: {$ref: "#/components/schemas/Hex32"}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/history:
    post:
      tags: [Reading]
      summary: Read a channel or thread in arrival order
      security: [{nip98: []}, {apiToken: ["messages:read"]}]
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [channel]
              properties:
                channel: {type: string}
                thread: {$ref: "#/components/schemas/Hex32"}
                before: {$ref: "#/components/schemas/Hex32"}
                after: {$ref: "#/components/schemas/Hex32"}
                around: {$ref: "#/components/schemas/Hex32"}
                limit: {type: integer, maximum: 200, default: 50}
                kinds: {type: array, maxItems: 32, items: {type: integer}}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  messages: {type: array, items: {$ref: "#/components/schemas/Event"}}
                  related: {type: array, items: {$ref: "#/components/schemas/Event"}}
                  has_older: {type: boolean}
                  has_newer: {type: boolean}
        default: {$ref: "#/components/responses/Error"}
  /api/unread:
    get:
      tags: [Reading]
      summary: Count unread messages and mentions
      security: [{nip98: []}, {apiToken: ["messages:read"]}]
      parameters: [{name: channel, in: query, schema: {type: array, maxItems: 100, items: {type: string}}}]
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/UnreadSummary"}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/read:
    post:
      tags: [Reading]
      summary: Move read positions
      security: [{nip98: []}, {apiToken: ["messages:read", "messages:write"]}]
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [marks]
              properties:
                client: {type: string, maxLength: 64}
                marks:
                  type: array
                  minItems: 1
                  maxItems: 100
                  items:
                    type: object
                    required: [channel]
                    properties:
                      channel: {type: string}
                      thread: {$ref: "#/components/schemas/Hex32"}
                      message: {$ref: "#/components/schemas/Hex32"}
                      unread: {type: boolean}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/UnreadSummary"}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/tokens:
    post:
      tags: [Tokens]
      summary: Create an API token
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [name, scopes]
              properties:
                name: {type: string}
                scopes: {type: array, items: {type: string}}
                channels: {type: array, items: {type: string}}
                ttl_secs: {type: integer}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Token"}}}}
        default: {$ref: "#/components/responses/Error"}
    get:
      tags: [Tokens]
      summary: List API tokens
      parameters: [{name: issuer, in: query, schema: {$ref: "#/components/schemas/Hex32"}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties: {tokens: {type: array, items: {$ref: "#/components/schemas/Token"}}}
        default: {$ref: "#/components/responses/Error"}
  "/api/tokens/{id}":
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    delete:
      tags: [Tokens]
      summary: Revoke an API token
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /moderation/reports:
    get:
      tags: [Moderation]
      summary: List reports
      parameters:
        - {name: status, in: query, schema: {enum: [open, resolved, dismissed, escalated]}}
        - {name: limit, in: query, schema: {type: integer}}
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Report"}}}}
        default: {$ref: "#/components/responses/Error"}
  /moderation/audit:
    get:
      tags: [Moderation]
      summary: List moderation actions
      parameters: [{name: limit, in: query, schema: {type: integer}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  properties:
                    id: {type: string}
                    action: {type: string}
                    actor_pubkey: {type: [string, "null"]}
                    target_pubkey: {type: [string, "null"]}
                    target_event_id: {type: [string, "null"]}
                    public_reason: {type: [string, "null"]}
                    created_at: {type: string, format: date-time}
        default: {$ref: "#/components/responses/Error"}
  /moderation/restricted:
    get:
      tags: [Moderation]
      summary: List bans and timeouts
      parameters: [{name: limit, in: query, schema: {type: integer}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  properties:
                    pubkey: {$ref: "#/components/schemas/Hex32"}
                    banned: {type: boolean}
                    ban_expires_at: {type: [string, "null"], format: date-time}
                    ban_reason: {type: [string, "null"]}
                    muted_until: {type: [string, "null"], format: date-time}
                    mute_reason: {type: [string, "null"]}
                    actor_pubkey: {type: [string, "null"]}
                    updated_at: {type: string, format: date-time}
        default: {$ref: "#/components/responses/Error"}
  "/invite/{code}":
    parameters: [{name: code, in: path, required: true, schema: {type: string}}]
    get:
      tags: [Invites]
      summary: Get instructions for joining
      security: []
      responses:
        "200": {description: OK, content: {text/plain: {}}}
        "303": {description: Browsers are sent to the join page.}
        default: {$ref: "#/components/responses/Error"}
  /api/invites:
    post:
      tags: [Invites]
      summary: Create an invite
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                ttl_secs: {type: integer}
                max_uses: {type: integer}
                role: {type: string, enum: [member, guest], default: member}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  code: {type: string}
                  url: {type: string}
                  expires_at: {$ref: "#/components/schemas/UnixTime"}
                  max_uses: {type: [integer, "null"]}
                  uses_remaining: {type: [integer, "null"]}
        default: {$ref: "#/components/responses/Error"}
    get:
      tags: [Invites]
      summary: List the invites that can still be claimed
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  invites:
                    type: array
                    items:
                      type: object
                      properties:
                        id: {type: string}
                        role: {type: string, enum: [member, guest]}
                        created_by: {$ref: "#/components/schemas/Hex32"}
                        expires_at: {$ref: "#/components/schemas/UnixTime"}
                        uses: {type: integer}
                        max_uses: {type: integer}
        default: {$ref: "#/components/responses/Error"}
  /api/invites/{id}:
    delete:
      tags: [Invites]
      summary: Revoke an invite
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        "200": {description: OK}
        default: {$ref: "#/components/responses/Error"}
  /api/invites/claim:
    post:
      tags: [Invites]
      summary: Join with an invite
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [code]
              properties: {code: {type: string}, policy_receipt: {type: string}}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  status: {enum: [joined, already_member]}
                  community_id: {type: string}
                  host: {type: string}
                  role: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /api/invites/accept-policy:
    post:
      tags: [Invites]
      summary: Accept the join policy
      security: []
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [code, policy_version]
              properties:
                code: {type: string}
                policy_version: {type: string}
                age_confirmed: {type: boolean}
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {type: object, properties: {receipt: {type: string}}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/sign-in:
    get:
      tags: [Sign-in]
      summary: Find out how to sign in
      security: []
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  enabled: {type: boolean}
                  required: {type: boolean}
                  escrow: {type: boolean}
        default: {$ref: "#/components/responses/Error"}
  /api/sign-in/start:
    post:
      tags: [Sign-in]
      summary: Start a sign-in
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                link: {type: boolean}
                port: {type: integer, maximum: 65535}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  url: {type: string}
                  state: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /api/sign-in/callback:
    get:
      tags: [Sign-in]
      summary: Pass the provider's answer to the client
      security: []
      parameters:
        - {name: state, in: query, schema: {type: string}}
        - {name: code, in: query, schema: {type: string}}
        - {name: error, in: query, schema: {type: string}}
      responses:
        "303": {description: See Other}
        default: {$ref: "#/components/responses/Error"}
  /api/sign-in/finish:
    post:
      tags: [Sign-in]
      summary: Finish a sign-in
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                code: {type: string}
                state: {type: string}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  pubkey: {type: string}
                  role: {type: string}
                  key: {type: string}
                  escrowed: {type: boolean}
                  name: {type: string}
                  picture: {type: string, contentEncoding: base64}
        default: {$ref: "#/components/responses/Error"}
  /api/sign-in/logout:
    post:
      tags: [Sign-in]
      summary: Receive a back-channel logout
      security: []
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                logout_token: {type: string}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
        default: {$ref: "#/components/responses/Error"}
  /api/sign-in/provider:
    get:
      tags: [Sign-in]
      summary: Get the provider's settings
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SignInProvider"
        default: {$ref: "#/components/responses/Error"}
    put:
      tags: [Sign-in]
      summary: Connect a provider or replace its settings
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SignInProvider"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SignInProvider"
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [Sign-in]
      summary: Disconnect the provider
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
        default: {$ref: "#/components/responses/Error"}
  /api/sign-in/people:
    get:
      tags: [Sign-in]
      summary: List the people who have signed in
      parameters: [{name: after, in: query, schema: {type: string}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  next: {type: string}
                  people:
                    type: array
                    items:
                      type: object
                      properties:
                        id: {type: string}
                        pubkey: {type: string}
                        name: {type: string}
                        email: {type: string}
                        escrowed: {type: boolean}
                        active: {type: boolean}
                        access_until: {type: integer}
                        renews: {type: boolean}
        default: {$ref: "#/components/responses/Error"}
  /api/join-policy:
    get:
      tags: [Invites]
      summary: Get the join policy
      security: []
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  policy:
                    type: object
                    properties:
                      terms_markdown: {type: string}
                      privacy_markdown: {type: string}
                      age_attestation_required: {type: boolean}
                      version: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /api/join-policy/terms:
    get:
      tags: [Invites]
      summary: Get the terms of use, at the path that Buzz's clients open
      security: []
      responses:
        "200": {description: OK, content: {text/html: {}}}
        default: {$ref: "#/components/responses/Error"}
  /api/join-policy/privacy:
    get:
      tags: [Invites]
      summary: Get the privacy policy, at the path that Buzz's clients open
      security: []
      responses:
        "200": {description: OK, content: {text/html: {}}}
        default: {$ref: "#/components/responses/Error"}
  /terms:
    get:
      tags: [Invites]
      summary: Get the terms of use
      security: []
      responses:
        "200": {description: OK, content: {text/html: {}}}
        default: {$ref: "#/components/responses/Error"}
  /privacy:
    get:
      tags: [Invites]
      summary: Get the privacy policy
      security: []
      responses:
        "200": {description: OK, content: {text/html: {}}}
        default: {$ref: "#/components/responses/Error"}
  /audit/entries:
    get:
      tags: [Audit]
      summary: List audit entries
      security: [{nip98: []}, {apiToken: ["audit:read"]}]
      parameters:
        - {name: action, in: query, schema: {type: string}}
        - {name: exclude, in: query, schema: {type: string}, description: Comma-separated actions to omit.}
        - {name: actor, in: query, schema: {type: string}}
        - {name: object, in: query, schema: {type: string}}
        - {name: channel, in: query, schema: {type: string}}
        - {name: since, in: query, schema: {type: string, format: date-time}}
        - {name: until, in: query, schema: {type: string, format: date-time}}
        - {name: from, in: query, schema: {type: integer}}
        - {name: to, in: query, schema: {type: integer}}
        - {name: order, in: query, schema: {enum: [asc, desc]}}
        - {name: limit, in: query, schema: {type: integer}}
        - {name: cursor, in: query, schema: {type: integer}}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  entries: {type: array, items: {$ref: "#/components/schemas/AuditEntry"}}
                  next: {type: [integer, "null"]}
        default: {$ref: "#/components/responses/Error"}
  /audit/checkpoint:
    get:
      tags: [Audit]
      summary: Get the signed checkpoint
      security: [{nip98: []}, {apiToken: ["audit:read"]}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties: {checkpoint: {type: string}, key: {type: string}, first: {type: integer}}
        default: {$ref: "#/components/responses/Error"}
  /audit/proof:
    get:
      tags: [Audit]
      summary: Prove inclusion (seq) or consistency (old_size)
      security: [{nip98: []}, {apiToken: ["audit:read"]}]
      parameters:
        - {name: size, in: query, required: true, schema: {type: integer}}
        - {name: seq, in: query, schema: {type: integer}}
        - {name: old_size, in: query, schema: {type: integer}}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema: {type: object, properties: {hashes: {type: array, items: {type: string}}}}
        default: {$ref: "#/components/responses/Error"}
  "/hooks/{id}":
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    post:
      tags: [Workflows]
      summary: Start a run from a webhook
      security: [{webhookSecret: []}]
      parameters: [{name: Idempotency-Key, in: header, schema: {type: string}}]
      requestBody: {content: {application/json: {}, application/x-www-form-urlencoded: {}, text/plain: {}}}
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                type: object
                properties: {run_id: {type: string}, workflow_id: {type: string}, status: {type: string}}
        default: {$ref: "#/components/responses/Error"}
  "/webhooks/{id}":
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    post:
      tags: [Webhooks]
      summary: Post a message, with the secret or a signature in a header
      security: [{webhookBearer: []}, {webhookSignature: []}]
      parameters: [{name: Idempotency-Key, in: header, schema: {type: string}}]
      requestBody: {content: {application/json: {}, application/x-www-form-urlencoded: {}}}
      responses:
        "200": {description: The message is stored., content: {text/plain: {schema: {const: ok}}}}
        default: {$ref: "#/components/responses/Error"}
  "/webhooks/{id}/{secret}":
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
      - {name: secret, in: path, required: true, schema: {type: string}}
    post:
      tags: [Webhooks]
      summary: Post a message in Slack's, Alertmanager's, Grafana's or GitHub's format
      security: []
      parameters: [{name: Idempotency-Key, in: header, schema: {type: string}}]
      requestBody: {content: {application/json: {}, application/x-www-form-urlencoded: {}}}
      responses:
        "200": {description: The message is stored., content: {text/plain: {schema: {const: ok}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/groups:
    get:
      tags: [Groups]
      summary: List groups, or those that are linked to a channel
      parameters: [{name: channel, in: query, schema: {type: string}}]
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/GroupList"}}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      tags: [Groups]
      summary: Create a group
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [handle]
              properties: {handle: {type: string}, name: {type: string}, claim: {type: string}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Group"}}}}
        default: {$ref: "#/components/responses/Error"}
  "/api/groups/{handle}":
    parameters: [{name: handle, in: path, required: true, schema: {type: string}}]
    get:
      tags: [Groups]
      summary: Get a group with its members and channels
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Group"}}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      tags: [Groups]
      summary: Rename a group or change up to 100 members
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                name: {type: string}
                add: {type: array, items: {$ref: "#/components/schemas/Hex32"}}
                remove: {type: array, items: {$ref: "#/components/schemas/Hex32"}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [Groups]
      summary: Delete a group
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  "/api/groups/{handle}/channels/{channel}":
    parameters:
      - {name: handle, in: path, required: true, schema: {type: string}}
      - {name: channel, in: path, required: true, schema: {type: string}}
    put:
      tags: [Groups]
      summary: Link a group to a channel
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [Groups]
      summary: Unlink a group from a channel
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/scim:
    get:
      tags: [SCIM]
      summary: Count the provisioned users and groups
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  url: {type: string}
                  users: {type: integer}
                  groups: {type: integer}
                  matched: {type: integer, description: Users who have signed in.}
                  unmatched: {type: integer, description: People who have signed in but match no user.}
        default: {$ref: "#/components/responses/Error"}
  "/scim/v2/{path}":
    parameters: [{name: path, in: path, required: true, description: "Such as Users/ID.", schema: {type: string}}]
    get:
      tags: [SCIM]
      summary: Read users, groups or the service's description
      security: [{nip98: []}, {apiToken: [scim]}]
      responses:
        "200": {description: See RFC 7644., content: {application/scim+json: {}}}
    post:
      tags: [SCIM]
      summary: Create a user or group, or search
      security: [{nip98: []}, {apiToken: [scim]}]
      responses:
        "2XX": {description: See RFC 7644., content: {application/scim+json: {}}}
    put:
      tags: [SCIM]
      summary: Replace a user or group
      security: [{nip98: []}, {apiToken: [scim]}]
      responses:
        "200": {description: See RFC 7644., content: {application/scim+json: {}}}
    patch:
      tags: [SCIM]
      summary: Change a user or group
      security: [{nip98: []}, {apiToken: [scim]}]
      responses:
        "2XX": {description: See RFC 7644., content: {application/scim+json: {}}}
    delete:
      tags: [SCIM]
      summary: Delete a user or group
      security: [{nip98: []}, {apiToken: [scim]}]
      responses:
        "2XX": {description: See RFC 7644., content: {application/scim+json: {}}}
  /api/webhooks:
    post:
      tags: [Webhooks]
      summary: Create an incoming webhook
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [channel, name]
              properties: {channel: {type: string}, name: {type: string, maxLength: 64}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Webhook"}}}}
        default: {$ref: "#/components/responses/Error"}
    get:
      tags: [Webhooks]
      summary: List a channel's incoming webhooks
      parameters: [{name: channel, in: query, required: true, schema: {type: string}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties: {webhooks: {type: array, items: {$ref: "#/components/schemas/Webhook"}}}
        default: {$ref: "#/components/responses/Error"}
  "/api/webhooks/{id}":
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    delete:
      tags: [Webhooks]
      summary: Revoke an incoming webhook
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/notifications:
    get:
      tags: [Notifications]
      summary: Get the caller's preferences, devices and address
      responses:
        "200": {$ref: "#/components/responses/NotificationAccount"}
        default: {$ref: "#/components/responses/Error"}
  /api/notifications/preferences:
    post:
      tags: [Notifications]
      summary: Change the given fields and channels
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/NotificationPreferences"}
      responses:
        "200": {$ref: "#/components/responses/NotificationAccount"}
        default: {$ref: "#/components/responses/Error"}
  /api/notifications/devices:
    post:
      tags: [Notifications]
      summary: Register a Web Push subscription
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              description: 'Each push decrypts to {"tag": EVENT_ID, "title", "body", "timestamp": MILLISECONDS}.'
              required: [endpoint, keys]
              properties:
                name: {type: string}
                endpoint: {type: string, format: uri}
                keys: {type: object, properties: {p256dh: {type: string}, auth: {type: string}}}
      responses:
        "200": {$ref: "#/components/responses/NotificationAccount"}
        default: {$ref: "#/components/responses/Error"}
  "/api/notifications/devices/{id}":
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    delete:
      tags: [Notifications]
      summary: Remove a device
      responses:
        "200": {$ref: "#/components/responses/NotificationAccount"}
        default: {$ref: "#/components/responses/Error"}
  /api/notifications/email:
    put:
      tags: [Notifications]
      summary: Subscribe a verified address, or send it a code
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, properties: {address: {type: string}}}
      responses:
        "200": {$ref: "#/components/responses/NotificationAccount"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [Notifications]
      summary: Remove the verified and pending addresses
      responses:
        "200": {$ref: "#/components/responses/NotificationAccount"}
        default: {$ref: "#/components/responses/Error"}
  /api/notifications/email/verify:
    post:
      tags: [Notifications]
      summary: Confirm the pending address
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, properties: {code: {type: string}}}
      responses:
        "200": {$ref: "#/components/responses/NotificationAccount"}
        default: {$ref: "#/components/responses/Error"}
  /api/notifications/settings:
    put:
      tags: [Notifications]
      summary: Change the community's settings, as an owner or admin
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, properties: {hide_text: {type: boolean}}}
      responses:
        "200": {$ref: "#/components/responses/NotificationAccount"}
        default: {$ref: "#/components/responses/Error"}
  /api/notifications/activity:
    post:
      tags: [Notifications]
      summary: Hold back push and email for 90 seconds, or stop doing so
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, properties: {active: {type: boolean}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  "/unsubscribe/{token}":
    parameters: [{name: token, in: path, required: true, schema: {type: string}}]
    get:
      tags: [Notifications]
      summary: Get the form that unsubscribes
      security: []
      responses:
        "200": {description: OK, content: {text/html: {}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      tags: [Notifications]
      summary: Stop email (RFC 8058)
      security: []
      responses:
        "200": {description: OK, content: {text/html: {}}}
        default: {$ref: "#/components/responses/Error"}
  /workflows/validate:
    post:
      tags: [Workflows]
      summary: Check a definition without saving it
      requestBody: {content: {application/yaml: {}}}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  problems:
                    type: array
                    items:
                      type: object
                      properties: {line: {type: integer}, column: {type: integer}, message: {type: string}}
        default: {$ref: "#/components/responses/Error"}
  /workflows/settings:
    get:
      tags: [Workflows]
      summary: Get the community's workflow settings
      responses:
        "200":
          description: OK
          content:
            application/json: {schema: {type: object, properties: {outgoing_webhooks: {type: boolean}}}}
        default: {$ref: "#/components/responses/Error"}
  "/workflows/{id}":
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    get:
      tags: [Workflows]
      summary: Get a workflow's state
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/WorkflowState"}}}
        default: {$ref: "#/components/responses/Error"}
  "/workflows/{id}/disable":
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    post:
      tags: [Workflows]
      summary: Disable a workflow as a channel admin
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/WorkflowState"}}}
        default: {$ref: "#/components/responses/Error"}
  "/workflows/{id}/enable":
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    post:
      tags: [Workflows]
      summary: Enable a workflow that a channel admin disabled
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/WorkflowState"}}}
        default: {$ref: "#/components/responses/Error"}
  "/workflows/{id}/secrets/{name}":
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
      - {name: name, in: path, required: true, schema: {type: string}}
    put:
      tags: [Workflows]
      summary: Set a secret
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [origin, value]
              properties: {origin: {type: string}, value: {type: string, writeOnly: true}}
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/WorkflowState"}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [Workflows]
      summary: Delete a secret
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/WorkflowState"}}}
        default: {$ref: "#/components/responses/Error"}
  "/workflows/{id}/runs":
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    get:
      tags: [Workflows]
      summary: List runs
      security: [{nip98: []}, {apiToken: ["workflows:read"]}]
      parameters:
        - {name: limit, in: query, schema: {type: integer}}
        - {name: before, in: query, schema: {type: string, format: date-time}}
        - {name: before_id, in: query, schema: {type: string}}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  runs: {type: array, items: {$ref: "#/components/schemas/Run"}}
                  next:
                    type: [object, "null"]
                    properties: {before: {type: string, format: date-time}, before_id: {type: string}}
                  skipped:
                    type: array
                    items:
                      type: object
                      properties:
                        reason: {type: string}
                        count: {type: integer}
                        message: {type: string}
                        last_at: {$ref: "#/components/schemas/UnixTime"}
        default: {$ref: "#/components/responses/Error"}
  "/workflows/{id}/runs/{run}":
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
      - {name: run, in: path, required: true, schema: {type: string}}
    get:
      tags: [Workflows]
      summary: Get a run
      security: [{nip98: []}, {apiToken: ["workflows:read"]}]
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Run"}}}}
        default: {$ref: "#/components/responses/Error"}
  "/workflows/{id}/runs/{run}/approvals":
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
      - {name: run, in: path, required: true, schema: {type: string}}
    get:
      tags: [Workflows]
      summary: List the approvals of a run
      security: [{nip98: []}, {apiToken: ["workflows:read"]}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties: {approvals: {type: array, items: {$ref: "#/components/schemas/Approval"}}}
        default: {$ref: "#/components/responses/Error"}
  "/workflows/{id}/runs/{run}/cancel":
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
      - {name: run, in: path, required: true, schema: {type: string}}
    post:
      tags: [Workflows]
      summary: Cancel a run
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Run"}}}}
        default: {$ref: "#/components/responses/Error"}
  "/{blob}":
    parameters: [{name: blob, in: path, required: true, schema: {type: string}}]
    get:
      tags: [Media]
      summary: Download a blob
      security: [{blossom: []}, {apiToken: ["files:read"]}, {}]
      responses:
        "200": {description: OK, content: {"*/*": {}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [Media]
      summary: Delete your upload
      security: [{blossom: []}, {apiToken: ["files:write"]}]
      responses: {"204": {description: No Content}, default: {$ref: "#/components/responses/Error"}}
  /upload:
    head:
      tags: [Media]
      summary: Check whether an upload would be accepted
      security: [{blossom: []}, {apiToken: ["files:write"]}]
      parameters:
        - {name: X-SHA-256, in: header, schema: {type: string}}
        - {name: X-Content-Length, in: header, schema: {type: integer}}
        - {name: X-Content-Type, in: header, schema: {type: string}}
      responses: {"200": {description: OK}, default: {$ref: "#/components/responses/Error"}}
    put:
      tags: [Media]
      summary: Upload a file unchanged
      security: [{blossom: []}, {apiToken: ["files:write"]}]
      requestBody: {content: {"*/*": {}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Blob"}}}}
        default: {$ref: "#/components/responses/Error"}
  /media:
    head:
      tags: [Media]
      summary: Check whether a media upload would be accepted
      security: [{blossom: []}, {apiToken: ["files:write"]}]
      parameters:
        - {name: X-SHA-256, in: header, schema: {type: string}}
        - {name: X-Content-Length, in: header, schema: {type: integer}}
        - {name: X-Content-Type, in: header, schema: {type: string}}
      responses: {"200": {description: OK}, default: {$ref: "#/components/responses/Error"}}
    put:
      tags: [Media]
      summary: Upload media and strip its metadata
      security: [{blossom: []}, {apiToken: ["files:write"]}]
      parameters:
        - name: fallback
          in: query
          description: Store a file unchanged if its metadata cannot be removed.
          schema: {type: string, enum: [original]}
      requestBody: {content: {"*/*": {}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Blob"}}}}
        default: {$ref: "#/components/responses/Error"}
  /mirror:
    put:
      tags: [Media]
      summary: Copy a blob from another server
      security: [{blossom: []}, {apiToken: ["files:write"]}]
      requestBody:
        content:
          application/json: {schema: {type: object, required: [url], properties: {url: {type: string}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Blob"}}}}
        default: {$ref: "#/components/responses/Error"}
  /report:
    put:
      tags: [Media]
      summary: Report a blob
      security: []
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Event"}}}}
      responses: {"200": {description: OK}, default: {$ref: "#/components/responses/Error"}}
  "/list/{pubkey}":
    parameters: [{name: pubkey, in: path, required: true, schema: {type: string}}]
    get:
      tags: [Media]
      summary: List your uploads
      security: [{blossom: []}, {apiToken: ["files:read"]}]
      parameters:
        - {name: cursor, in: query, schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer}}
        - {name: since, in: query, schema: {type: integer}}
        - {name: until, in: query, schema: {type: integer}}
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Blob"}}}}
        default: {$ref: "#/components/responses/Error"}
  "/media/{blob}":
    parameters: [{name: blob, in: path, required: true, schema: {type: string}}]
    get:
      tags: [Media]
      summary: Download a blob from the Buzz path
      security: [{blossom: []}, {apiToken: ["files:read"]}, {}]
      responses:
        "200": {description: OK, content: {"*/*": {}}}
        default: {$ref: "#/components/responses/Error"}
  /media/upload:
    put:
      tags: [Media]
      summary: Upload media to the Buzz path
      security: [{blossom: []}, {apiToken: ["files:write"]}]
      parameters: [{name: X-SHA-256, in: header, required: true, schema: {type: string}}]
      requestBody: {content: {"*/*": {}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Blob"}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/media/usage:
    get:
      tags: [Media]
      summary: Get storage usage
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Usage"}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/media/settings:
    get:
      tags: [Media]
      summary: Get the media settings
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/MediaSettings"}}}
        default: {$ref: "#/components/responses/Error"}
    put:
      tags: [Media]
      summary: Change the media settings
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/MediaSettings"}}}}
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/MediaSettings"}}}
        default: {$ref: "#/components/responses/Error"}
  "/api/media/blocked/{blob}":
    parameters: [{name: blob, in: path, required: true, schema: {type: string}}]
    put:
      tags: [Media]
      summary: Block a blob
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {type: object, properties: {blocked: {type: boolean}}}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [Media]
      summary: Unblock a blob
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {type: object, properties: {blocked: {type: boolean}}}}}
        default: {$ref: "#/components/responses/Error"}
  "/git/{owner}/{repo}/info/refs":
    parameters:
      - {name: owner, in: path, required: true, schema: {type: string}}
      - {name: repo, in: path, required: true, schema: {type: string}}
    get:
      tags: [Git]
      summary: Discover references
      security: [{nip98: []}, {apiToken: ["repos:read"]}, {apiToken: ["repos:write"]}]
      parameters:
        - {name: service, in: query, required: true, schema: {enum: [git-upload-pack, git-receive-pack]}}
      responses:
        "200": {description: OK, content: {"*/*": {}}}
        default: {$ref: "#/components/responses/Error"}
  "/git/{owner}/{repo}/git-upload-pack":
    parameters:
      - {name: owner, in: path, required: true, schema: {type: string}}
      - {name: repo, in: path, required: true, schema: {type: string}}
    post:
      tags: [Git]
      summary: Fetch
      security: [{nip98: []}, {apiToken: ["repos:read"]}]
      requestBody: {content: {application/x-git-upload-pack-request: {}}}
      responses:
        "200": {description: OK, content: {application/x-git-upload-pack-result: {}}}
        default: {$ref: "#/components/responses/Error"}
  "/git/{owner}/{repo}/git-receive-pack":
    parameters:
      - {name: owner, in: path, required: true, schema: {type: string}}
      - {name: repo, in: path, required: true, schema: {type: string}}
    post:
      tags: [Git]
      summary: Push
      security: [{nip98: []}, {apiToken: ["repos:write"]}]
      requestBody: {content: {application/x-git-receive-pack-request: {}}}
      responses:
        "200": {description: OK, content: {application/x-git-receive-pack-result: {}}}
        default: {$ref: "#/components/responses/Error"}
  /operator/status:
    get:
      tags: [Operator]
      summary: Get the state of all replicas
      parameters: [{name: diagnose, in: query, schema: {type: boolean}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  replicas: {type: array, items: {$ref: "#/components/schemas/Replica"}}
                  consumers:
                    type: array
                    items:
                      type: object
                      properties:
                        name: {type: string}
                        lag_seconds: {type: number}
                        dead_letters: {type: number}
                  findings: {type: array, items: {type: object}}
        default: {$ref: "#/components/responses/Error"}
  /operator/communities:
    get:
      tags: [Operator]
      summary: List the communities of an owner
      parameters: [{name: owner_pubkey, in: query, required: true, schema: {type: string}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  communities:
                    type: array
                    items:
                      type: object
                      properties:
                        community_id: {type: string}
                        host: {type: string}
                        created_at: {$ref: "#/components/schemas/UnixTime"}
                        archived_at: {type: [integer, "null"]}
        default: {$ref: "#/components/responses/Error"}
    post:
      tags: [Operator]
      summary: Create a community
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [host]
              properties:
                host: {type: string}
                initial_owner_pubkey: {type: string}
                create_only: {type: boolean}
                aliases: {type: array, items: {type: string}}
                access: {enum: [open, closed, public]}
                name: {type: string}
                description: {type: string}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  community_id: {type: string}
                  host: {type: string}
                  status: {enum: [created, existed]}
        default: {$ref: "#/components/responses/Error"}
  /operator/communities/all:
    get:
      tags: [Operator]
      summary: List all communities
      parameters: [{name: cursor, in: query, schema: {type: string}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  communities: {type: array, items: {$ref: "#/components/schemas/Community"}}
                  next: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /operator/communities/availability:
    get:
      tags: [Operator]
      summary: Check a hostname
      parameters: [{name: host, in: query, required: true, schema: {type: string}}]
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties:
                  host: {type: string}
                  normalized_host: {type: string}
                  available: {type: boolean}
                  community_id: {type: [string, "null"]}
                  retired: {type: boolean}
        default: {$ref: "#/components/responses/Error"}
  /operator/communities/archive:
    post:
      tags: [Operator]
      summary: Archive a community
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/OwnedCommunity"}}}}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties: {status: {type: string}, archived_at: {type: [integer, "null"]}}
        default: {$ref: "#/components/responses/Error"}
  /operator/communities/unarchive:
    post:
      tags: [Operator]
      summary: Unarchive a community
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/OwnedCommunity"}}}}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                type: object
                properties: {status: {type: string}, archived_at: {type: [integer, "null"]}}
        default: {$ref: "#/components/responses/Error"}
  /operator/communities/transfer:
    post:
      tags: [Operator]
      summary: Transfer a community
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [new_owner_pubkey]
              properties:
                community_id: {type: string}
                new_owner_pubkey: {type: string}
                expected_owner_pubkey: {type: string}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema: {type: object, properties: {status: {enum: [transferred, already_owner]}}}
        default: {$ref: "#/components/responses/Error"}
  /operator/communities/delete:
    post:
      tags: [Operator]
      summary: "Delete a community, or poll its deletion"
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [owner_pubkey, request_id]
              properties:
                host: {type: string}
                community_id: {type: string}
                owner_pubkey: {type: string}
                request_id: {type: string}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema: {type: object, properties: {stage: {enum: [requested, purging, deleted]}}}
        default: {$ref: "#/components/responses/Error"}
  /operator/communities/aliases:
    post:
      tags: [Operator]
      summary: Add a hostname
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [alias]
              properties: {host: {type: string}, alias: {type: string}}
      responses:
        "200":
          description: OK
          content:
            application/json: {schema: {type: object, properties: {status: {enum: [added, existed]}}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [Operator]
      summary: Remove a hostname
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [alias]
              properties: {host: {type: string}, alias: {type: string}}
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {type: object, properties: {status: {type: string}}}}}
        default: {$ref: "#/components/responses/Error"}
  /operator/communities/release:
    post:
      tags: [Operator]
      summary: Release the hostname of a deleted community
      requestBody:
        content:
          application/json: {schema: {type: object, required: [host], properties: {host: {type: string}}}}
      responses:
        "200":
          description: OK
          content:
            application/json: {schema: {type: object, properties: {status: {enum: [released, free]}}}}
        default: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    nip98: {type: http, scheme: Nostr, description: A single-use kind 27235 event in base64.}
    blossom: {type: http, scheme: Nostr, description: A kind 24242 event in base64.}
    apiToken: {type: http, scheme: bearer}
    webhookSecret: {type: apiKey, in: header, name: X-Webhook-Secret}
    webhookBearer: {type: http, scheme: bearer}
    webhookSignature: {type: apiKey, in: header, name: X-Hub-Signature-256}
  responses:
    Error:
      description: The request failed.
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
    NotificationAccount:
      description: The caller's state.
      content:
        application/json:
          schema:
            type: object
            properties:
              preferences: {$ref: "#/components/schemas/NotificationPreferences"}
              devices:
                type: array
                items:
                  type: object
                  properties:
                    id: {type: string, description: "The first 16 bytes of the endpoint's SHA-256, in hex."}
                    name: {type: string}
                    created_at: {$ref: "#/components/schemas/UnixTime"}
                    failing: {type: boolean}
              email:
                type: object
                properties:
                  available: {type: boolean}
                  address: {type: string}
                  subscribed: {type: boolean}
                  pending: {type: string}
                  suggested: {type: string, description: The address that the sign-in provider has verified.}
              push_key: {type: string, description: "The VAPID public key, in base64url."}
              hide_text: {type: boolean}
  schemas:
    Hex32: {type: string, pattern: "^[0-9a-f]{64}$"}
    UnixTime: {type: integer, description: Seconds since the Unix epoch.}
    Error:
      type: object
      required: [error]
      properties: {error: {type: string}, message: {type: string}, code: {type: string}}
    Group:
      type: object
      properties:
        handle: {type: string, pattern: "^[a-z0-9][a-z0-9_-]{0,47}$"}
        name: {type: string}
        source: {enum: [manual, claim, scim]}
        claim: {type: string}
        member_count: {type: integer}
        joined: {type: boolean, description: Whether the caller is a member.}
        members: {type: array, items: {$ref: "#/components/schemas/Hex32"}, description: Omitted in lists.}
        channels: {type: array, items: {type: string}, description: Omitted in lists.}
    GroupList:
      type: object
      properties: {groups: {type: array, items: {$ref: "#/components/schemas/Group"}}}
    NotificationPreferences:
      type: object
      properties:
        channels: {type: object, additionalProperties: {enum: [all, mentions, none, default]}}
        keywords: {type: array, maxItems: 20, items: {type: string, minLength: 2, maxLength: 50}}
        quiet_hours:
          type: object
          description: "Times have the form 22:00. An empty object removes the quiet hours."
          properties: {start: {type: string}, end: {type: string}, time_zone: {type: string}}
        paused_until: {$ref: "#/components/schemas/UnixTime"}
        updated_at: {type: integer, readOnly: true, description: "When channels last changed, in Unix seconds."}
    SignInProvider:
      type: object
      properties:
        issuer: {type: string}
        client_id: {type: string}
        client_secret: {type: string, writeOnly: true}
        scopes: {type: array, items: {type: string}}
        prompt_consent: {type: boolean}
        groups_claim: {type: string}
        external_id_claim: {type: string}
        admin_groups: {type: array, items: {type: string}}
        member_groups: {type: array, items: {type: string}}
        guest_groups: {type: array, items: {type: string}}
        required: {type: boolean}
        forbid_escrow: {type: boolean}
        exempt_key: {type: string}
    Webhook:
      type: object
      properties:
        id: {type: string, format: uuid}
        channel: {type: string}
        name: {type: string}
        creator: {$ref: "#/components/schemas/Hex32"}
        created_at: {$ref: "#/components/schemas/UnixTime"}
        last_posted_at: {$ref: "#/components/schemas/UnixTime"}
        paused: {type: boolean}
        url: {type: string, description: Only in the response that creates the webhook.}
        secret: {type: string, description: Only in the response that creates the webhook.}
    Event:
      type: object
      required: [id, pubkey, created_at, kind, tags, content, sig]
      properties:
        id: {$ref: "#/components/schemas/Hex32"}
        pubkey: {$ref: "#/components/schemas/Hex32"}
        created_at: {$ref: "#/components/schemas/UnixTime"}
        kind: {type: integer}
        tags: {type: array, items: {type: array, items: {type: string}}}
        content: {type: string}
        sig: {type: string}
    Filter:
      type: object
      properties:
        ids: {type: array, items: {$ref: "#/components/schemas/Hex32"}}
        authors: {type: array, items: {$ref: "#/components/schemas/Hex32"}}
        kinds: {type: array, items: {type: integer}}
        since: {$ref: "#/components/schemas/UnixTime"}
        until: {$ref: "#/components/schemas/UnixTime"}
        limit: {type: integer}
        search: {type: string}
        before_id: {$ref: "#/components/schemas/Hex32"}
        page: {type: integer}
        top_level: {type: boolean}
        thread_window: {type: boolean}
        depth_limit: {type: integer}
        include_aux: {type: boolean}
        include_summaries: {type: boolean}
        feed_types: {type: array, items: {type: string}}
      patternProperties: {"^#[A-Za-z]$": {type: array, items: {type: string}}}
    Hit:
      type: object
      properties:
        event: {$ref: "#/components/schemas/Event"}
        edit: {$ref: "#/components/schemas/Event"}
        snippet:
          type: array
          items: {type: object, properties: {text: {type: string}, match: {type: boolean}}}
    Unread:
      type: object
      properties:
        channel: {type: string}
        thread: {$ref: "#/components/schemas/Hex32"}
        unread: {type: integer, maximum: 100}
        mentions: {type: integer, maximum: 100}
        first_unread: {$ref: "#/components/schemas/Hex32"}
        last_unread: {$ref: "#/components/schemas/Hex32"}
        mention_ids: {type: array, items: {$ref: "#/components/schemas/Hex32"}}
    UnreadSummary:
      type: object
      properties:
        channels: {type: array, items: {$ref: "#/components/schemas/Unread"}}
        threads: {type: array, items: {$ref: "#/components/schemas/Unread"}}
        following: {type: array, items: {$ref: "#/components/schemas/Hex32"}}
    Token:
      type: object
      properties:
        id: {type: string}
        token: {type: string}
        name: {type: string}
        issuer: {$ref: "#/components/schemas/Hex32"}
        scopes: {type: array, items: {type: string}}
        channels: {type: array, items: {type: string}}
        created_at: {$ref: "#/components/schemas/UnixTime"}
        expires_at: {$ref: "#/components/schemas/UnixTime"}
        last_used_at: {$ref: "#/components/schemas/UnixTime"}
    Report:
      type: object
      properties:
        id: {$ref: "#/components/schemas/Hex32"}
        reporter_pubkey: {$ref: "#/components/schemas/Hex32"}
        target_kind: {enum: [event, pubkey, blob]}
        target: {type: string}
        channel_id: {type: [string, "null"]}
        report_type: {type: string}
        note: {type: [string, "null"]}
        status: {type: string}
        action: {type: string}
        resolved_by: {type: [string, "null"]}
        resolved_at: {type: [string, "null"], format: date-time}
        created_at: {type: string, format: date-time}
    AuditEntry:
      type: object
      properties:
        log: {type: string}
        seq: {type: integer}
        prev: {type: string}
        time: {type: string, format: date-time}
        action: {type: string}
        actor: {$ref: "#/components/schemas/Hex32"}
        object_type: {type: string}
        object_id: {type: string}
        channel: {type: string}
        event_id: {$ref: "#/components/schemas/Hex32"}
        details: {type: object}
        nonce: {type: string}
        hash: {type: string}
    WorkflowState:
      type: object
      properties:
        suspended: {type: boolean}
        secrets:
          type: array
          items:
            type: object
            properties:
              name: {type: string}
              origin: {type: string}
              updated_at: {$ref: "#/components/schemas/UnixTime"}
    Run:
      type: object
      properties:
        id: {type: string}
        workflow_id: {type: string}
        version: {$ref: "#/components/schemas/Hex32"}
        trigger: {type: string}
        status: {enum: [pending, running, waiting, waiting_approval, completed, failed, cancelled]}
        current_step: {type: integer}
        execution_trace: {type: array, items: {$ref: "#/components/schemas/Step"}}
        error_code: {type: string}
        error_message: {type: string}
        created_at: {$ref: "#/components/schemas/UnixTime"}
        started_at: {type: [integer, "null"]}
        completed_at: {type: [integer, "null"]}
    Step:
      type: object
      properties:
        step_id: {type: string}
        status: {type: string}
        output: {type: object}
        error: {type: string}
        attempts: {type: integer}
        started_at: {$ref: "#/components/schemas/UnixTime"}
        completed_at: {$ref: "#/components/schemas/UnixTime"}
    Approval:
      type: object
      properties:
        token: {type: string}
        approval_ref: {$ref: "#/components/schemas/Hex32"}
        workflow_id: {type: string}
        run_id: {type: string}
        step_id: {type: string}
        step_index: {type: integer}
        approver_spec: {type: string}
        excluded: {type: array, items: {$ref: "#/components/schemas/Hex32"}}
        status: {type: string}
        approver_pubkey: {$ref: "#/components/schemas/Hex32"}
        note: {type: string}
        expires_at: {$ref: "#/components/schemas/UnixTime"}
        created_at: {$ref: "#/components/schemas/UnixTime"}
    Blob:
      type: object
      properties:
        url: {type: string}
        sha256: {$ref: "#/components/schemas/Hex32"}
        size: {type: integer}
        type: {type: string}
        uploaded: {$ref: "#/components/schemas/UnixTime"}
        dim: {type: string}
        blurhash: {type: string}
        thumb: {type: string}
        duration: {type: number}
        warning: {type: string, description: Why metadata such as a GPS position could not be removed.}
        nip94: {type: array, items: {type: array, items: {type: string}}}
    Usage:
      type: object
      properties:
        pubkey: {$ref: "#/components/schemas/Hex32"}
        blobs: {type: integer}
        bytes: {type: integer}
        quota: {type: integer}
        keys: {type: array, items: {$ref: "#/components/schemas/Usage"}}
    MediaSettings:
      type: object
      properties: {downloads: {enum: [auto, members, public]}, attachments: {enum: [local, any]}}
    Replica:
      type: object
      properties:
        id: {type: string}
        service: {type: string}
        host: {type: string}
        version: {type: string}
        state: {enum: [starting, ready, draining, unresponsive]}
        start_time: {type: string, format: date-time}
        time: {type: string, format: date-time}
        dependencies:
          type: array
          items: {type: object, properties: {name: {type: string}, error: {type: string}}}
        stats: {type: object}
    Community:
      type: object
      properties:
        community_id: {type: string}
        hosts: {type: array, items: {type: string}}
        name: {type: string}
        access: {enum: [open, closed, public]}
        members: {type: integer}
        created_at: {$ref: "#/components/schemas/UnixTime"}
        archived_at: {type: [integer, "null"]}
        deleting: {type: boolean}
    OwnedCommunity:
      type: object
      required: [owner_pubkey]
      properties: {host: {type: string}, community_id: {type: string}, owner_pubkey: {type: string}}
