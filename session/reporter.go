package session

import (
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/session/internal/stats"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// reporter reports the facts of one client to the metrics, the log, the events, the journal, live traces and
// spans. It has one method for each fact, however many of them want it.
type reporter struct {
	*node
	mOut prometheus.Counter

	// Conn.mu guards these, except that the reader goroutine owns in.Pending.
	out, in  stats.Meter
	inflight [dirs]int32        // what the connection adds to the gauges
	recorded recording.InFlight // deliveries whose acknowledgement goes into the journal
	ledger   ledger

	params     *connParams
	mIn        prometheus.Counter
	denied     atomic.Uint32
	hinted     atomic.Uint32 // one bit for each hint
	dropCounts [dropReasons]atomic.Uint32
	presence   presence

	slowClient, slowConsumer bool // what the connection adds to those gauges; Conn.mu guards them

	// The reader goroutine owns these.
	opened            bool         // the connection counts as open
	inBytes           int          // read since flushInput
	throttleReportDue int64        // in ns of node.now
	tracedLogin       *tracedLogin // nil unless a live trace ran when the CONNECT was read
}

func (rp *reporter) init(n *node, params *connParams) {
	rp.node, rp.params = n, params
	rp.mIn, rp.mOut = n.m.bytesIn.WithLabelValues(params.meta.Listener), n.m.bytesOut.WithLabelValues(params.meta.Listener)
}

// packetReceived reports a packet of size bytes. aliases may be nil.
func (rp *reporter) packetReceived(p mqtt.Packet, size int, aliases *qos.AliasIn) {
	rp.inBytes += size
	if rp.m.received[p.Type()&15].Inc(); rp.packetTap.Load() != nil {
		rp.observePacket(p, false, size, aliases)
	}
}

// flushInput counts the bytes that were read so far. mu is the connection's lock.
func (rp *reporter) flushInput(mu *sync.Mutex) {
	if rp.inBytes > 0 {
		rp.mIn.Add(float64(rp.inBytes))
		mu.Lock()
		defer mu.Unlock()
		rp.in.Add(rp.now(), rp.inBytes)
		rp.inBytes = 0
	}
}

func (rp *reporter) inputMeter(mu *sync.Mutex) stats.Meter {
	mu.Lock()
	defer mu.Unlock()
	return rp.in
}

// packetSent reports a packet of size bytes that is in the outbox. For PUBLISH, see deliveredLocked.
func (rp *reporter) packetSent(p mqtt.Packet, size int) {
	rp.m.sent[p.Type()].Inc()
	if rp.packetTap.Load() != nil {
		rp.observePacket(p, true, size, nil)
	}
}

// ackSent is packetSent for an acknowledgement without a reason string. It does not allocate.
func (rp *reporter) ackSent(t mqtt.Type, pid uint16, code mqtt.ReasonCode, size int) {
	if rp.m.sent[t].Inc(); rp.packetTap.Load() != nil {
		rp.observe(&TapEvent{Type: t, Out: true, Size: size, Ack: mqtt.Puback{PacketID: pid, Code: code}})
	}
}

func (rp *reporter) writtenLocked(bytes int, now int64) {
	rp.mOut.Add(float64(bytes))
	rp.out.Add(now, bytes)
}

func (rp *reporter) publishReceived(qos byte) {
	rp.m.pubReceived[qos].Inc()
	rp.in.Pending++
}

func (rp *reporter) publishAnswered(k qos.AckKind, tookNs int64) {
	if k != qos.Pubcomp {
		rp.m.pubAck[1+bit(k == qos.Pubrec)].Observe(time.Duration(tookNs).Seconds())
	}
}

func (rp *reporter) connectAnswered(start int64) {
	rp.m.connect[bit(rp.params.durable)].Observe(time.Duration(rp.now() - start).Seconds())
}

func (rp *reporter) subscribeAnswered(start int64) {
	rp.m.subAck.Observe(time.Duration(rp.now() - start).Seconds())
}

// inflightLocked reports the number of unacknowledged messages in one direction.
func (rp *reporter) inflightLocked(dir, n int) {
	if d := int32(n) - rp.inflight[dir]; d != 0 {
		rp.m.inflight[dir].Add(int64(d))
		rp.inflight[dir] += d
	}
}

// slowLocked reports whether the connection counts in slow_clients, and in slow_consumers.
func (rp *reporter) slowLocked(client, consumer bool) {
	rp.m.slow.Add(int64(bit(client) - bit(rp.slowClient)))
	rp.m.slowConsumers.Add(int64(bit(consumer) - bit(rp.slowConsumer)))
	rp.slowClient, rp.slowConsumer = client, consumer
}

func (rp *reporter) panicked(where string, v any) {
	rp.m.panics.Inc()
	rp.ev.log(zap.ErrorLevel, evPanic, "panic while serving a connection; closing it", zap.String("where", where),
		zap.Any("op", v), zap.String("client", rp.params.ident.ClientID), zap.ByteString("stack", debug.Stack()))
}

// describeLocked adds the counters to ci.
func (rp *reporter) describeLocked(ci *ClientInfo, oldestUnacked time.Duration, queueFull bool) {
	now, age := rp.now(), rp.cfg.Clock().Sub(time.UnixMilli(rp.params.connectedAt))
	in, out := rp.in.Read(now, age), rp.out.Read(now, age)
	ci.Traffic = &Traffic{
		MessagesIn: in.Messages, MessagesOut: out.Messages + uint64(rp.out.Pending), BytesIn: in.Bytes, BytesOut: out.Bytes,
		MessagesInRate: in.MessageRate, MessagesOutRate: out.MessageRate, BytesInRate: in.ByteRate, BytesOutRate: out.ByteRate,
		Denied: uint64(rp.denied.Load()), OldestUnacked: oldestUnacked, Slow: queueFull || rp.overdue(oldestUnacked),
	}
	for r := range rp.dropCounts {
		if n := rp.dropCounts[r].Load(); n > 0 {
			if ci.Dropped == nil {
				ci.Dropped = make(map[string]uint64)
			}
			ci.Dropped[dropNames[r]] = uint64(n)
		}
	}
}
