package events

const (
	VanishPage          = vanishPage
	NonBatchPoolDivisor = nonBatchPoolDivisor
)

var Newer = newer
