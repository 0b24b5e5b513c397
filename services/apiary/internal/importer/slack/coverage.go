package slack

import "path"

// Coverage says which messages earlier runs have imported. One of those that the community lacks has been removed, and
// must not return. The relay's record of a deletion would not do, because a message's event ID can differ from run to
// run, for example once its file can no longer be downloaded.
type Coverage struct {
	// Until covers all older messages, for the runs that have left no Days. It is in Unix seconds.
	Until int64 `json:"until"`
	// Days holds the newest ts in each day's file, in microseconds.
	Days map[string]int64 `json:"days"`
	// All covers the whole export of this run.
	All bool `json:"-"`
}

func dayKey(c *conversation, day *entry) string { return c.id + "/" + path.Base(day.name) }

// wasRemoved reports whether a message that the community lacks is one that an earlier run has imported.
func (im *Import) wasRemoved(c *conversation, day *entry, ts timestamp) (bool, error) {
	if im.Covered.All || int64(ts) <= im.Covered.Days[dayKey(c, day)] {
		return true, nil
	}
	if !im.ledger.channels[im.channelID(c)] || ts.unix() >= im.Covered.Until {
		return false, nil
	}
	standIn, err := im.ledger.search(ts, c.id+"/"+ts.String()+"/"+missingSuffix)
	return standIn.ID.IsZero(), err
}

// Cover adds the messages of this run to c, once the relay has stored them.
func (im *Import) Cover(c *Coverage) {
	if c.Days == nil {
		c.Days = map[string]int64{}
	}
	for _, o := range im.outcomes {
		if o.refusal != "" || o.written > 0 && o.rejected >= o.written {
			continue
		}
		for key, ts := range o.days {
			c.Days[key] = max(c.Days[key], int64(ts))
		}
	}
}
