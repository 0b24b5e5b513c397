package communities

const (
	SQLForceIndexScans = sqlForceIndexScans
)

var PurgeStatements = purgeStatements
