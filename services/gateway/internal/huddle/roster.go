package huddle

import (
	"slices"

	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// changes returns the messages that take a client from one roster to a later one: a joined or left
// message for each revision. If rosters in between were missed and some revision cannot be accounted
// for, it returns one roster message instead, because clients reconnect after a gap.
func changes(from, to *busv1.HuddleRoster) []wsframe.Frame {
	left := missing(from.GetPeers(), to.GetPeers())
	joined := missing(to.GetPeers(), from.GetPeers())
	if from.GetRevision()+uint64(len(left)+len(joined)) != to.GetRevision() {
		return []wsframe.Frame{rosterFrame("roster", to.GetRevision(), nil, to.GetPeers())}
	}
	var frames []wsframe.Frame
	peers := slices.Clone(from.GetPeers())
	for revision := from.GetRevision() + 1; revision <= to.GetRevision(); revision++ {
		if len(joined) > 0 && (len(left) == 0 || joined[0].GetRevision() == revision) {
			peers = append(peers, joined[0])
			frames = append(frames, rosterFrame("joined", revision, joined[0], peers))
			joined = joined[1:]
			continue
		}
		peers = missing(peers, left[:1])
		frames = append(frames, rosterFrame("left", revision, left[0], nil))
		left = left[1:]
	}
	return frames
}

// missing returns the elements of peers that are not in others.
func missing(peers, others []*busv1.HuddlePeer) []*busv1.HuddlePeer {
	return slices.DeleteFunc(slices.Clone(peers), func(p *busv1.HuddlePeer) bool {
		return slices.ContainsFunc(others, func(other *busv1.HuddlePeer) bool {
			return other.GetAdmission() == p.GetAdmission()
		})
	})
}
