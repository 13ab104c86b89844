package broker

import (
	"math"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// expiryGrace is the resolution of the Message Expiry Interval. It lets a message with an expiry of 0 pass through
// a connector that has no backlog.
const expiryGrace = time.Second

// applyExpiry marks the expired records, and returns the others with their remaining interval. An expired retained
// message is still published, because it must replace the older one at the target.
func applyExpiry(batch []*sink.Record) []*sink.Record {
	live := make([]*sink.Record, 0, len(batch))
	for _, r := range batch {
		if p := r.Data.(*publication); !p.expires.IsZero() {
			left := time.Until(p.expires)
			if left < -expiryGrace && !p.packet.Retain {
				r.Rejected = sink.ErrExpired
				continue
			}
			p.packet.HasExpiry, p.packet.Expiry = true, uint32(min(max(1, math.Ceil(left.Seconds())), math.MaxUint32))
		}
		live = append(live, r)
	}
	return live
}
