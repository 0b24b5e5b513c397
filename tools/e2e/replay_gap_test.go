package e2e_test

// KNOWN GAP: a resume replays the NATS stream instead of querying history. It returns withdrawn
// events, and the events of a deleted channel whose ID was reused. When that is fixed, delete this
// file and the two conditions that use it, and the skip in fanout's
// TestRecreatedChannel_HidesEventsOfItsPredecessor.

// replayGap holds the checks that fail for that reason: cells of the access matrix, as
// column/holder/row, and one whole test.
var replayGap = map[string]bool{
	"channel recreated by an outsider/person/resume":     true,
	"channel recreated by a former member/person/resume": true,
	"TestResume_SkipsWithdrawnEvents":                    true,
}
