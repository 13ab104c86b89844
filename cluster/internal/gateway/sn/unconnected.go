package sn

import (
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
)

const (
	// unconnectedMessages and unconnectedBytes limit the QoS -1 messages of a listener that wait for the server.
	// Further ones are dropped. From half of either limit on, a peer may have only queuedDatagrams of them, so
	// that one peer cannot crowd out the others.
	unconnectedMessages = 1024
	unconnectedBytes    = 2 << 20
	// unconnectedKeep is how long a DTLS association stays after a QoS -1 message.
	unconnectedKeep = time.Hour
)

// unconnected is the queue of QoS -1 messages. One goroutine publishes them in order while there are any.
type unconnected struct {
	mu      sync.Mutex
	queue   []unconnectedMessage
	bytes   int
	perPeer map[peerKey]int
	running bool
}

type unconnectedMessage struct {
	link datagram.Link
	key  peerKey
	session.UnconnectedPublish
}

// publishUnconnected queues a QoS -1 message. It never answers.
func (g *Gateway) publishUnconnected(from peer, p *mqttsn.Publish) {
	m := unconnectedMessage{link: from.link, key: from.key()}
	m.Payload, m.Retain, m.TLS = p.Data, p.Retain, m.link.Identity().TLS()
	switch {
	case !g.cfg.QoSMinusOne:
		g.port.Drop(dropQoSMinusOne)
		return
	case !g.accepting():
		return
	case p.TopicType == mqttsn.TopicPredefined:
		m.PredefinedID = p.TopicID
	case p.TopicType == mqttsn.TopicShort:
		m.Topic = mqttsn.ShortName(p.TopicID)
	default:
		g.port.Drop(dropTopicID) // a normal ID belongs to a session
		return
	}
	queued, start := g.unconnected.push(m)
	if !queued {
		g.port.Drop(dropQueueFull)
	}
	if start {
		g.mu.Lock()
		defer g.mu.Unlock()
		if !g.closed {
			g.wg.Go(g.runUnconnected)
		}
	}
}

func (g *Gateway) runUnconnected() {
	for g.ctx.Err() == nil {
		m, ok := g.unconnected.pop()
		if !ok {
			return
		}
		if err := g.srv.PublishUnconnected(g.ctx, g.meta(m.link), m.UnconnectedPublish); err != nil {
			g.port.Drop(dropRefused)
		} else {
			m.link.Keep(unconnectedKeep)
		}
	}
}

// push queues a message if it fits. start says that the caller must start the goroutine.
func (u *unconnected) push(m unconnectedMessage) (queued, start bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	share := 1
	if u.perPeer[m.key] >= queuedDatagrams {
		share = 2
	}
	if len(u.queue) >= unconnectedMessages/share || u.bytes+len(m.Payload) > unconnectedBytes/share {
		return false, false
	}
	if u.perPeer == nil {
		u.perPeer = make(map[peerKey]int)
	}
	u.queue = append(u.queue, m)
	u.bytes += len(m.Payload)
	u.perPeer[m.key]++
	start, u.running = !u.running, true
	return true, start
}

// pop returns the oldest message. If there is none, the goroutine must exit.
func (u *unconnected) pop() (m unconnectedMessage, ok bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.running = len(u.queue) > 0; !u.running {
		return m, false
	}
	m = u.queue[0]
	u.queue = shift(u.queue)
	u.bytes -= len(m.Payload)
	if u.perPeer[m.key]--; u.perPeer[m.key] == 0 {
		delete(u.perPeer, m.key)
	}
	return m, true
}
