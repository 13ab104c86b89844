package session

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// bucket is how much a client may publish: what a second allows, refilled as
// time goes. It belongs to the reader.
type bucket struct {
	left float64
	at   int64 // when left was right, ns of node.now
}

type clientRates struct{ messages, bytes bucket }

// take takes n and returns how long the client has to wait for what it has taken before: more than
// there is, is given and owed. If it waited for a large message itself, and gave up meanwhile, it would send
// that again, each time.
func (b *bucket) take(n, rate float64, now int64) time.Duration {
	b.left = min(rate, b.left+rate*float64(now-b.at)/float64(time.Second))
	b.at = now
	owed := max(0, -b.left)
	b.left -= n
	return time.Duration(owed / rate * float64(time.Second))
}

// lower returns the lower of two rates, of which 0 is no limit.
func lower(node float64, tenant uint64) float64 {
	if tenant == 0 || node != 0 && node < float64(tenant) {
		return node
	}
	return float64(tenant)
}

// paceTenant counts a publish toward the tenant's rate limits. It returns what the reader must wait for, or nil.
func (in *inbound) paceTenant(bytes int) func() bool {
	if in.seat == nil {
		return nil
	}
	in.published++
	in.publishedBytes += bytes
	wait := in.seat.Take(bytes)
	if wait == nil || in.life.lost.Load() != 0 {
		return nil
	}
	in.report.throttled(0, "")
	return func() bool { return wait(in.life.ctx) == nil }
}

// paceClient is paceTenant for the rate limits of the client.
func (in *inbound) paceClient(bytes int) func() bool {
	messageRate, byteRate := in.cfg.ClientMessages, in.cfg.ClientBytes
	if in.seat != nil {
		limits := in.seat.Limits()
		messageRate, byteRate = lower(messageRate, limits[command.ClientMessages]), lower(byteRate, limits[command.ClientBytes])
	}
	if messageRate == 0 && byteRate == 0 {
		return nil
	}
	if in.rates == nil {
		in.rates = new(clientRates)
	}
	now := in.now()
	wait, rate, units := time.Duration(0), messageRate, "messages"
	if messageRate > 0 {
		wait = in.rates.messages.take(1, messageRate, now)
	}
	if byteRate > 0 {
		if w := in.rates.bytes.take(float64(bytes), byteRate, now); w > wait {
			wait, rate, units = w, byteRate, "bytes"
		}
	}
	if wait <= 0 || in.life.lost.Load() != 0 {
		return nil
	}
	in.report.throttled(rate, units)
	delay := wait // only this copy escapes
	return func() bool { return in.life.sleep(delay) }
}

// takeSeat takes a connection slot of the client's tenant, and lowers the packet size to the tenant's limit.
func (in *inbound) takeSeat(ack *mqtt.Connack) (err error) {
	if in.cfg.Quotas == nil {
		return nil
	}
	if in.seat, err = in.cfg.Quotas.Enter(in.life.ctx, &in.params.ident); err != nil {
		return err
	}
	if size := in.seat.Limits()[command.ClientPacketSize]; size != 0 && size < uint64(ack.MaximumPacketSize) {
		ack.MaximumPacketSize = uint32(size)
	}
	return nil
}

func (in *inbound) leaveSeat() {
	if in.seat != nil && !planted("place-never-freed") {
		in.countPublished()
		in.seat.Leave()
	}
}

func (in *inbound) countPublished() {
	if in.published > 0 {
		in.seat.Count(int(in.published), in.publishedBytes)
		in.published, in.publishedBytes = 0, 0
	}
}
