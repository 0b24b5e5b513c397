-- Returns a host of each community that still needs the code of 0.5.0 for older data, or NULL.
-- $1 is a community's ID, or NULL for all. It uses no definitions, because it runs before them.
SELECT string_agg(coalesce(
    (SELECT min(h.host) FROM ingest.community_hosts h WHERE h.community_id = c.id), c.uuid::text), ', ' ORDER BY c.id)
FROM ingest.communities c
WHERE c.id = coalesce($1, c.id) AND c.deleting_at IS NULL
    AND NOT EXISTS (SELECT FROM commitlog.departures d WHERE d.community_id = c.id AND d.state = 'moved')
    AND (
        -- A turn's record that still shows the output of its steps to the thread. A title cannot match,
        -- because its quotes are escaped once more.
        EXISTS (SELECT FROM ingest.events e WHERE e.community_id = c.id AND e.kind = 44201 AND e.ord >= 0
            AND position(convert_to(',\"output\":\"', 'UTF8') IN e.body) > 0)
        -- An event that waits to be indexed. 0.5.0 also queues new events, which its log consumer indexes
        -- anyway. They do not count, so that a busy relay can be upgraded.
        OR EXISTS (SELECT FROM search.backlog b WHERE b.community_id = c.id AND NOT EXISTS (
            SELECT FROM ingest.events e WHERE e.community_id = c.id AND e.seq = b.seq AND (
                e.seq > (SELECT k.seq FROM commitlog.cursors k WHERE k.community_id = c.id AND k.consumer = 'search')
                OR EXISTS (SELECT FROM search.documents d
                    WHERE d.community_id = c.id AND d.ord = e.ord AND d.seq = e.seq))))
        -- An unfinished workflow run that names an initiator outside its origin, who could otherwise
        -- approve it. The operator -> fails on a NUL character.
        OR c.id IN (SELECT r.community_id FROM workflow.runs r WHERE r.completed_at IS NULL
            AND replace(r.trigger::text, '\u0000', '\u0020')::json -> 'posted_for' IS NOT NULL))
