package directory

const (
	SQLForceIndexScans = sqlForceIndexScans
)

var PurgeStatements = purgeStatements
