package chat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestSweepDeleted_TakesOneChannelOfEachCommunity(t *testing.T) {
	f := storetest.New(t)
	busy := f.NewCommunity("busy.example", "open")
	quiet := f.NewCommunity("quiet.example", "open")
	require.Equal(t, 4, f.Count(`
WITH added AS (
    INSERT INTO ingest.deleted_channels
    SELECT $1::bigint, id, now() - interval '1 day' FROM generate_series(1, 3) AS id
    UNION ALL SELECT $2, 4, now() - interval '1 hour' RETURNING 1)
SELECT count(*) FROM added`, busy, quiet))
	_, err := f.Channels.SweepDeleted(t.Context(), clock.Assume(time.Now()), 10)
	require.NoError(t, err)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.deleted_channels WHERE community_id = $1`, quiet))
	require.Equal(t, 2, f.Count(`SELECT count(*) FROM ingest.deleted_channels WHERE community_id = $1`, busy))
}
