-- Agents whose keys the relay holds, and their turns (ADR 114).

-- +goose Up

CREATE TABLE ingest.hosted_agents (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    sealed_key   bytea       NOT NULL,
    name         text        NOT NULL,
    anyone       boolean     NOT NULL,
    prompters    bytea[]     NOT NULL,
    daily_tokens bigint      NOT NULL,
    -- day_tokens counts the model's tokens on the UTC date day.
    day          date        NOT NULL DEFAULT '-infinity',
    day_tokens   bigint      NOT NULL DEFAULT 0,
    total_tokens bigint      NOT NULL DEFAULT 0,
    -- The created_at of the profile that matches the settings, and whether it remains to be published.
    profile_at   bigint      NOT NULL,
    profile_due  boolean     NOT NULL DEFAULT true,
    -- When the harness last asked for a turn.
    seen_at      timestamptz NOT NULL DEFAULT '-infinity',
    created_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, pubkey)
);
CREATE INDEX hosted_agents_due ON ingest.hosted_agents (community_id) WHERE profile_due;

-- The position up to which a community's messages have been searched for prompts.
CREATE TABLE ingest.prompt_cursors (
    community_id bigint PRIMARY KEY REFERENCES ingest.communities (id) ON DELETE CASCADE,
    seq          bigint NOT NULL
);

-- An agent's work on one prompt. The states are:
--
--   open     it waits, or runs for as long as the credential id is valid
--   ending   notice remains to be posted
--   ended    the prompt has its one reply
CREATE TABLE ingest.turns (
    community_id bigint      NOT NULL,
    agent        bytea       NOT NULL,
    prompt       bytea       NOT NULL,
    -- It is not a foreign key, so that deleting a channel does not visit its turns.
    channel_id   bigint      NOT NULL,
    thread       bytea       NOT NULL,
    asker        bytea       NOT NULL,
    template     text        NOT NULL,
    -- The first prompt of a chain of handoffs, and the agents that wait for a result, innermost last.
    chain        bytea       NOT NULL,
    callers      bytea[]     NOT NULL,
    state        text        NOT NULL CHECK (state IN ('open', 'ending', 'ended')),
    notice       text        NOT NULL,
    -- The ID of the latest attempt's credential.
    id           text,
    attempts     integer     NOT NULL DEFAULT 0,
    -- The model's tokens in the latest attempt, and in all of them.
    tokens       bigint      NOT NULL DEFAULT 0,
    all_tokens   bigint      NOT NULL DEFAULT 0,
    created_at   timestamptz NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (community_id, agent, prompt),
    FOREIGN KEY (community_id, agent) REFERENCES ingest.hosted_agents ON DELETE CASCADE
);
CREATE UNIQUE INDEX turns_id ON ingest.turns (id, community_id) WHERE id IS NOT NULL;
CREATE INDEX turns_unfinished ON ingest.turns (community_id, agent, created_at) WHERE state <> 'ended';
CREATE INDEX turns_overdue ON ingest.turns (community_id) WHERE state = 'ending' OR state = 'open' AND attempts >= 3;
CREATE INDEX turns_chain ON ingest.turns (chain, community_id);
CREATE INDEX turns_asker ON ingest.turns (asker, community_id, created_at);
CREATE INDEX turns_age ON ingest.turns (created_at);

-- A question to an agent's owner.
CREATE TABLE ingest.turn_approvals (
    community_id bigint      NOT NULL,
    -- The d tag of the card and of the decision.
    ref          bytea       NOT NULL,
    agent        bytea       NOT NULL,
    prompt       bytea       NOT NULL,
    turn         text        NOT NULL,
    -- The ID and, until it is settled, the JSON of the held event. A tool's approval has a random ID.
    id           bytea       NOT NULL,
    event        bytea,
    -- Set once the turn has replied. The approval then no longer ends with the turn's credential.
    detached     boolean     NOT NULL DEFAULT false,
    -- status follows decision when the outcome has been applied and announced.
    decision     text        NOT NULL DEFAULT 'pending',
    status       text        NOT NULL DEFAULT 'pending',
    -- The relay's response to the held event.
    result       text        NOT NULL DEFAULT '',
    -- The other participants, if the event opens a conversation.
    recipients   text[]      NOT NULL DEFAULT '{}',
    expires_at   timestamptz NOT NULL,
    PRIMARY KEY (community_id, ref),
    UNIQUE (community_id, agent, prompt, turn, id),
    FOREIGN KEY (community_id, agent, prompt) REFERENCES ingest.turns ON DELETE CASCADE
);
CREATE INDEX turn_approvals_pending ON ingest.turn_approvals (community_id) WHERE status = 'pending';

-- These are also updated without the community lock.
CREATE TRIGGER fence AFTER UPDATE ON ingest.prompt_cursors FOR EACH ROW EXECUTE FUNCTION commitlog.fence();
CREATE TRIGGER fence AFTER UPDATE ON ingest.hosted_agents FOR EACH ROW EXECUTE FUNCTION commitlog.fence();
CREATE TRIGGER fence AFTER UPDATE ON ingest.turns FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

GRANT SELECT, INSERT, UPDATE, DELETE
    ON ingest.hosted_agents, ingest.prompt_cursors, ingest.turns, ingest.turn_approvals TO apiary_ingest;

-- The API token that last uploaded the file, if one did.
ALTER TABLE media.uploads ADD COLUMN credential text;

CREATE OR REPLACE VIEW media.live_uploads AS
SELECT u.community_id, u.sha256, u.pubkey, u.quota_bytes, u.signed_at, u.uploaded_at, u.credential
FROM media.uploads u
WHERE NOT EXISTS (SELECT FROM ingest.vanished v
    WHERE v.community_id = u.community_id AND v.pubkey = u.pubkey AND v.until >= u.signed_at OFFSET 0);
