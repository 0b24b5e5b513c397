-- People can send a message later (NIP-SL). See ingest's package later.

-- +goose Up

-- The sends that are pending. The message is in the kind 30360 event at the address of pubkey and d.
CREATE TABLE ingest.scheduled_sends (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea  NOT NULL,
    d            bytea  NOT NULL, -- as in ingest.addresses
    generation   bigint NOT NULL DEFAULT 0,
    channel_id   bigint NOT NULL DEFAULT 0,
    origin       text   NOT NULL DEFAULT '',
    made_by      text,            -- the session, if one has scheduled it
    -- When to try next, in Unix seconds. 0 means that the send is stopped, and only waits for its status. A backup
    -- omits the column, because the author may have changed or canceled the send since.
    release_at   bigint NOT NULL DEFAULT 0,
    stopped_by   text   NOT NULL DEFAULT 'restored', -- the reason in that status
    PRIMARY KEY (community_id, pubkey, d)
);
CREATE INDEX scheduled_sends_due ON ingest.scheduled_sends (release_at) WHERE public.by_deadline(release_at);
GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.scheduled_sends TO apiary_ingest;

-- Earlier releases stored kind 30360 like any event. Those sends end as failed, so that their authors see them.
-- +goose StatementBegin
CREATE FUNCTION public.convert_00760(community bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO ingest.scheduled_sends (community_id, pubkey, d, stopped_by)
    SELECT community_id, pubkey, d, 'rejected' FROM ingest.addresses WHERE community_id = community AND kind = 30360
    ON CONFLICT DO NOTHING;
END
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION public.convert_00760 FROM PUBLIC;

SELECT public.convert_00760(id) FROM ingest.communities;
