package events

const (
	SQLClock            = sqlClock
	SQLReserveIDs       = sqlReserveIDs
	SQLLockWithTargets  = sqlLockWithTargets
	VanishPage          = vanishPage
	NonBatchPoolDivisor = nonBatchPoolDivisor
)

var Newer = newer
