package nip19

// Exported for tests.
var (
	EncodeBech32 = encodeBech32
	DecodeBech32 = decodeBech32
)
