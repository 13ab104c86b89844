package gateway

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A member of a shared subscription holds each message for four commits, and a publisher for one. To keep up
// with publishers, a member therefore needs several times as many messages in flight as all of them together.
// But a slow member would hold that many back from the others. So only a fast member gets the large window.
const (
	// fastShareRoom replaces shareRoom for a fast member.
	fastShareRoom = 4096
	// A member becomes fast when it acknowledges fastAcks messages within ratePeriod. It stays fast while it
	// acknowledges at least half as many in each period.
	fastAcks   = 1024
	ratePeriod = 500 * time.Millisecond
	// congestedWeight multiplies the acknowledgements on a congested node. Its commits are so slow that no member
	// could become fast with shareRoom.
	congestedWeight = 4
)

// memberRate measures how fast a connection acknowledges messages. The zero value is a slow member.
type memberRate struct {
	since time.Time
	acks  int
	fast  bool
	// repeat means that a fast member has subscribed again. That subscription starts with shareRoom.
	repeat bool
}

// count adds acknowledgements. It returns the member's new window, or 0 if that stays as it is.
func (r *memberRate) count(now time.Time, acks int) (window uint16) {
	if elapsed := now.Sub(r.since); elapsed > ratePeriod {
		if r.fast && float64(r.acks) < fastAcks/2*float64(elapsed)/float64(ratePeriod) {
			r.fast, window = false, shareRoom
		}
		r.since, r.acks = now, 0
	}
	if r.acks += acks; !r.fast && r.acks >= fastAcks {
		r.fast, window = true, fastShareRoom
	}
	if r.repeat && r.fast {
		window = fastShareRoom
	}
	r.repeat = false
	return window
}

// resizeMember counts the acknowledgements of a member, and tells its shared subscriptions if its window
// changes. If the lane is reset, the connection closes, and the next one starts with shareRoom.
func (gw *Gateway) resizeMember(l *lane.Lane, ref command.SessionRef, acks int) {
	if gw.Admission.Congested() {
		acks *= congestedWeight
	}
	if window := gw.sharers.countAcks(ref, acks); window != 0 {
		l.Push(func(dst []byte) []byte { return command.AppendAck(dst, &command.Ack{Ref: ref, ShareRoom: window}) }, nil)
	}
}
