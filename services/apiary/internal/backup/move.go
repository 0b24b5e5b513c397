package backup

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

// Stage is a step of a move.
type Stage string

// The stages of a move, in order. Writes are refused from Freezing until the clients reach the target.
const (
	Copying    Stage = "copying"
	Verifying  Stage = "verifying"
	CatchingUp Stage = "catching up"
	Freezing   Stage = "freezing writes"
	Sealed     Stage = "handing over"
	Arrived    Stage = "rerouting"
	Archiving  Stage = "archiving the old copy"
)

const (
	// The copy has caught up when a round takes less than shortRound, or after maxRounds.
	shortRound = time.Second
	maxRounds  = 4
	// stateCopying is the state in commitlog.departures of a community that is still in use.
	stateCopying = "copying"
)

const (
	sqlDeparture = `
SELECT c.id, c.uuid::text, ` + sqlHosts + `, coalesce(d.target_id, 0), coalesce(d.state, 'copying')
FROM ingest.community_hosts h JOIN ingest.communities c ON c.id = h.community_id
LEFT JOIN commitlog.departures d ON d.community_id = c.id
WHERE h.host = $1 AND c.deleting_at IS NULL`

	// Without a departure, an unfinished arrival is from a run that was killed before it wrote both.
	sqlArrival = `
SELECT community_id, arrived FROM commitlog.arrivals
WHERE uuid = $1 AND (community_id = $2 OR $2 = 0 AND NOT arrived)`

	// The timeout lets the server notice that the previous run was killed.
	sqlLimitWait = `SET LOCAL lock_timeout = '30s'`
	sqlLockMove  = `SELECT pg_advisory_xact_lock(hashtext('commitlog.move'), hashtext($1))`

	// The idle timeout ends the freeze even if this process hangs.
	sqlLimitFreeze = `
SET LOCAL lock_timeout = '10s'; SET LOCAL idle_in_transaction_session_timeout = '5min';
SET LOCAL synchronous_commit = on`

	sqlSeal = `
UPDATE commitlog.departures SET state = 'sealed', changed_at = now()
WHERE community_id = $1 AND target_id = $2 AND state <> 'moved'`

	sqlMarkMoved = `
UPDATE commitlog.departures SET state = 'moved', changed_at = now() WHERE community_id = $1 AND state = 'sealed'`

	sqlArchiveSource = `
UPDATE ingest.communities SET archived_at = coalesce(archived_at, now()), acl_version = acl_version + 1 WHERE id = $1`

	sqlDeleteSomeEvents = `
DELETE FROM ingest.events WHERE community_id = $1
    AND seq = ANY (ARRAY(SELECT seq FROM ingest.events WHERE community_id = $1 AND seq >= 0 ORDER BY seq LIMIT 5000))`
)

// Move transfers one community between two relays while it is in use (ADR 96).
//
// At most one relay can write to the community at any time. The source is sealed before the target
// commits, and only Abandon unseals it, after it has made sure that the target did not commit.
type Move struct {
	// Source and Target must have the same schema version.
	Source, Target *Relay
	// Host is a normalized hostname of the community.
	Host string
	// Keys holds the source's secret keys, by the names in KeyNames. The audit key verifies the copy.
	Keys map[string]string
	// Reroute sends the clients to the target. It runs while the source still serves
	// reads, and again if the move is resumed.
	Reroute func(context.Context) error
	// OnStage is called when a stage starts.
	OnStage func(Stage)

	from, to Community
	state    string // of the departure
	arrived  bool
}

// Run performs the move, or resumes an interrupted one. The source then has the community archived,
// but its gateways have not been told.
func (m *Move) Run(ctx context.Context) error {
	err := m.locked(ctx, func(tx pgx.Tx) error {
		if m.arrived {
			return nil
		}
		return m.transfer(ctx, tx)
	})
	switch {
	case err == nil:
	case m.state == "":
		return err
	case m.state == stateCopying:
		return fmt.Errorf("%w; the source still serves the community; run the command again, or with --abandon", err)
	default:
		return fmt.Errorf("%w; the community is read-only until you run the command again, or with --abandon", err)
	}
	m.OnStage(Arrived)
	if err := m.Reroute(ctx); err != nil {
		return fmt.Errorf("reroute: %w; the target has taken over, and the source is read-only; "+
			"run the command again to finish", err)
	}
	m.OnStage(Archiving)
	if err := postgres.InTx(ctx, m.Source.DB, pgx.TxOptions{}, func(tx pgx.Tx) error {
		return m.archiveSource(ctx, tx)
	}); err != nil {
		return fmt.Errorf("archive the old copy: %w; the target has taken over; run the command again", err)
	}
	return nil
}

// Abandon undoes an interrupted move: the source accepts writes again, and the target's partial copy
// is deleted. It fails if the target has taken over.
func (m *Move) Abandon(ctx context.Context) error {
	return m.locked(ctx, func(pgx.Tx) error {
		switch {
		case m.arrived:
			return fault.New(fault.Conflict, "the target has taken over; run the command without --abandon to finish")
		case m.to.ID == 0:
			return fault.New(fault.NotFound, m.Host+" is not being moved to this target")
		}
		const sql = `DELETE FROM commitlog.departures WHERE community_id = $1 AND target_id = $2`
		if _, err := m.Source.DB.Exec(ctx, sql, m.from.ID, m.to.ID); err != nil {
			return fmt.Errorf("unseal the source: %w", err)
		}
		if err := m.Target.discard(ctx, m.to); err != nil {
			return fmt.Errorf("delete the partial copy: %w; the source accepts writes; run the command again", err)
		}
		return nil
	})
}

// locked reads the state of the move and runs fn in a transaction on the target. No other run can
// commit there in the meantime.
func (m *Move) locked(ctx context.Context, fn func(pgx.Tx) error) error {
	if _, err := m.Source.schema(ctx); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if _, err := m.Target.schema(ctx); err != nil {
		return fmt.Errorf("target: %w", err)
	}
	if _, err := m.readDeparture(ctx); err != nil {
		return err
	}
	return m.Target.inTx(ctx, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error {
		b := &pgx.Batch{}
		b.Queue(sqlLimitWait)
		b.Queue(sqlLockMove, m.from.UUID)
		if err := tx.SendBatch(ctx, b).Close(); postgres.IsTimeout(err) {
			return fault.New(fault.Conflict, "another move of "+m.Host+" is running")
		} else if err != nil {
			return fmt.Errorf("lock the move: %w", err)
		}
		state, err := m.readDeparture(ctx) // the run that held the lock may have changed it
		if err != nil {
			return err
		}
		err = tx.QueryRow(ctx, sqlArrival, m.to.UUID, m.to.ID).Scan(&m.to.ID, &m.arrived)
		switch {
		case errors.Is(err, pgx.ErrNoRows) && m.to.ID != 0:
			return fault.New(fault.Conflict, m.Host+" is being moved to another target, or has moved there; "+
				"run the command with that target")
		case err != nil && !errors.Is(err, pgx.ErrNoRows):
			return fmt.Errorf("read the target's state: %w", err)
		}
		if m.to.ID != 0 {
			m.state = state
		}
		return fn(tx)
	})
}

func (m *Move) readDeparture(ctx context.Context) (state string, err error) {
	err = m.Source.DB.QueryRow(ctx, sqlDeparture, m.Host).Scan(&m.from.ID, &m.from.UUID, &m.from.Hosts, &m.to.ID, &state)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", fault.New(fault.NotFound, "the source has no community with the host "+m.Host)
	} else if err != nil {
		return "", fmt.Errorf("read the source's state: %w", err)
	}
	m.to.UUID = m.from.UUID
	m.to.Hosts = m.from.Hosts
	return state, nil
}

// register records the move on both sides, unless an earlier run did.
func (m *Move) register(ctx context.Context) error {
	id, err := m.Target.newID(ctx, m.to)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	if err := m.compareKeys(ctx); err != nil {
		return err
	}
	if err := m.compareClocks(ctx); err != nil {
		return err
	}
	if err := m.compareEscrowSecrets(ctx); err != nil {
		return err
	}
	if m.to.ID == 0 {
		m.to.ID = id
		m.state = stateCopying
		if _, err := m.Target.DB.Exec(ctx, `INSERT INTO commitlog.arrivals VALUES ($1, $2)`, id, m.to.UUID); err != nil {
			return fmt.Errorf("register the move: %w", err)
		}
	}
	const sql = `INSERT INTO commitlog.departures VALUES ($1, $2) ON CONFLICT DO NOTHING`
	if _, err := m.Source.DB.Exec(ctx, sql, m.from.ID, m.to.ID); err != nil {
		return fmt.Errorf("register the move: %w", err)
	}
	return nil
}

// compareClocks fails if the target would delete by a time that the source has not reached.
func (m *Move) compareClocks(ctx context.Context) error {
	source, sourceErr := clock.Read(ctx, m.Source.DB)
	target, targetErr := clock.Now(ctx, m.Target.DB)
	if err := errors.Join(sourceErr, targetErr); err != nil {
		return err
	}
	if target.Time().Sub(source.Latest()) > clock.Tolerance {
		return fault.New(fault.Conflict, fmt.Sprintf("the target's clock shows %s, but the source's shows %s; "+
			"correct the wrong one, or the target could delete history early",
			target.Time().UTC().Format(time.RFC3339), source.Latest().UTC().Format(time.RFC3339)))
	}
	return nil
}

// compareKeys warns if the relays sign with different keys.
func (m *Move) compareKeys(ctx context.Context) error {
	const sql = `SELECT coalesce(min(encode(pubkey, 'hex')), '') FROM ingest.relay_keys WHERE state = 'current'`
	var source, target string
	err := errors.Join(m.Source.DB.QueryRow(ctx, sql).Scan(&source), m.Target.DB.QueryRow(ctx, sql).Scan(&target))
	if err != nil {
		return fmt.Errorf("read relay keys: %w", err)
	}
	if source != target {
		m.Target.Warnf("the target has another relay key, so it signs the community's state again, and a " +
			"workflow step that is running at the handover may post twice; give all cells the same keys")
	}
	return nil
}

// compareEscrowSecrets warns unless the target's data shows that it can decrypt the community's.
func (m *Move) compareEscrowSecrets(ctx context.Context) error {
	var needed, known []string
	err := errors.Join(m.Source.DB.QueryRow(ctx, sqlEscrowSecrets, m.from.ID).Scan(&needed),
		m.Target.DB.QueryRow(ctx, sqlEscrowSecrets, 0).Scan(&known))
	if err != nil {
		return fmt.Errorf("compare escrow secrets: %w", err)
	}
	if slices.ContainsFunc(needed, func(id string) bool { return !slices.Contains(known, id) }) {
		m.Target.Warnf("people's keys or workflows' secrets depend on the source's escrow secret; make sure that the " +
			`target's --ingest.escrow-secret includes it, and run "apiary doctor" there before you discard it`)
	}
	return nil
}

// transfer copies the community into tx and seals the source.
func (m *Move) transfer(ctx context.Context, tx pgx.Tx) error {
	if err := m.register(ctx); err != nil {
		return err
	}
	m.OnStage(Copying)
	c, err := newCopier(ctx, m, tx)
	if err != nil {
		return err
	}
	if err := c.copyExistingObjects(ctx); err != nil {
		return fmt.Errorf("copy objects: %w", err)
	}
	if err := c.round(ctx, c.copyAll); err != nil {
		return err
	}
	m.OnStage(Verifying)
	if err := c.target.verify(ctx, m.to); err != nil {
		return fmt.Errorf("verify the copy: %w", err)
	}
	// Without statistics, both the remaining rounds and the first queries would get poor plans.
	if _, err := m.Target.DB.Exec(ctx, sqlAnalyze); err != nil {
		m.Target.Warnf("update planner statistics: %v", err)
	}
	m.OnStage(CatchingUp)
	for range maxRounds {
		start := time.Now()
		if err := c.round(ctx, c.copyChanges); err != nil {
			return err
		}
		if time.Since(start) < shortRound {
			break
		}
	}
	err = pgx.BeginFunc(ctx, m.Source.DB, func(freeze pgx.Tx) error { return m.handOver(ctx, c, freeze) })
	if err != nil {
		return err
	}
	m.OnStage(Sealed)
	return nil
}

// handOver copies the rest while freeze keeps writers out, and seals the source in that transaction.
// If it ends in any other way, the source simply continues.
func (m *Move) handOver(ctx context.Context, c *copier, freeze pgx.Tx) error {
	_, err := freeze.Exec(ctx, sqlLimitFreeze)
	if err == nil {
		_, err = freeze.Exec(ctx, `SELECT commitlog.freeze($1)`, m.from.ID)
	}
	if err != nil {
		return fmt.Errorf("freeze writes: %w", err)
	}
	m.OnStage(Freezing)
	if err := c.round(ctx, c.copyChanges, c.copyQueues); err != nil {
		return err
	}
	if err := c.activate(ctx); err != nil {
		return fmt.Errorf("activate the community: %w", err)
	}
	m.state = "sealed" // or its commit has an unknown outcome
	tag, err := freeze.Exec(ctx, sqlSeal, m.from.ID, m.to.ID)
	if err == nil && tag.RowsAffected() == 0 {
		err = errors.New("the move was abandoned")
	}
	if err != nil {
		return fmt.Errorf("seal the source: %w", err)
	}
	return nil
}

func (m *Move) archiveSource(ctx context.Context, tx pgx.Tx) error {
	tag, err := tx.Exec(ctx, sqlMarkMoved, m.from.ID)
	if err != nil || tag.RowsAffected() == 0 {
		return err
	}
	b := &pgx.Batch{}
	b.Queue(`UPDATE commitlog.heads SET version = version + 1 WHERE community_id = $1`, m.from.ID)
	b.Queue(sqlArchiveSource, m.from.ID)
	if err := commitlog.QueueAudit(b, auditRecord(m.from, audit.CommunityMoved, time.Now())); err != nil {
		return err
	}
	return tx.SendBatch(ctx, b).Close()
}

// discard deletes what an unfinished move has committed. Its objects wait like any others, because this
// database may be a copy of one in which the move has finished.
func (r *Relay) discard(ctx context.Context, c Community) error {
	for {
		tag, err := r.DB.Exec(ctx, sqlDeleteSomeEvents, c.ID)
		if err != nil {
			return err
		}
		if tag.RowsAffected() == 0 {
			break
		}
	}
	// The arrival goes first, because a move that resumed it would refer to the queued objects.
	if _, err := r.DB.Exec(ctx, `DELETE FROM commitlog.arrivals WHERE community_id = $1`, c.ID); err != nil {
		return err
	}
	for key, err := range r.Objects.List(ctx, path.Clean(c.objectPrefix())) {
		if err == nil {
			err = r.QueueOrphan(ctx, key)
		}
		if err != nil {
			r.Warnf(`queue the copied files for deletion: %v; run "apiary objects --delete-orphans" on the target`, err)
			break
		}
	}
	return nil
}
