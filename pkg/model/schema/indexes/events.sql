-- Indexes for filters whose conditions each match many events, but few together (ADR 192). Their columns are
-- expressions, so that no other index can serve their statements, and they serve no others (ADR 124).

-- Finds a kind among the events with a tag, such as one notice among all mentions of a person. Chat messages do
-- not pay for it. It replaces event_tags_action, which only 0.5.0 still reads.
CREATE INDEX event_tags_kind ON ingest.event_tags ((key + 0), nullif(kind, 9), ord) WHERE nullif(kind, 9) IS NOT NULL;

-- Finds a kind among an author's events. Chat messages do not pay for it.
CREATE INDEX events_author_kind ON ingest.events (author_key, nullif(kind, 9), (community_id + 0), ord)
    WHERE author_key IS NOT NULL AND nullif(kind, 9) IS NOT NULL;

-- Finds an author's events in a channel.
CREATE INDEX events_channel_author ON ingest.events ((channel_id + 0), author_key, ord)
    WHERE channel_id + 0 IS NOT NULL AND author_key IS NOT NULL;

-- Finds the events outside channels. With the reader's channels, they are all that a reader can see.
CREATE INDEX events_outside ON ingest.events ((community_id + 0), (kind + 0), ord)
    WHERE channel_id IS NULL AND kind + 0 IS NOT NULL;
