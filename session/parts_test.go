package session

import (
	"net"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// parts are the components of a connection, without a Conn or a Server. The CONNACK is held, so that packets
// stay in the outbox until release is called.
type parts struct {
	mu              sync.Mutex
	deps            deps
	params          connParams
	life            lifecycle
	report          reporter
	writer          writer
	sender          sender
	scheduler       scheduler
	client          net.Conn
	writes, reviews int
	passed          *enforced
}

func newParts(t *testing.T, v mqtt.Version, receiveMaximum uint16) *parts {
	n := new(node)
	n.init(DefaultConfig(), Backend{}, nil, nil)
	lim := n.cfg.limits()
	n.limits.Store(&lim)
	nc, client := net.Pipe()
	p := &parts{client: client, params: connParams{version: v, lim: &lim, ref: command.SessionRef{Epoch: 1}}}
	p.deps = deps{node: n, mu: &p.mu, nc: nc, params: &p.params, life: &p.life, report: &p.report, writer: &p.writer}
	p.life.init(&p.mu, &p.writer)
	p.report.init(n, &p.params)
	p.writer.init(&p.deps, p)
	p.sender = sender{deps: &p.deps}
	p.scheduler = scheduler{deps: &p.deps, sender: &p.sender, reviewer: p}
	p.sender.attachLocked(receiveMaximum)
	p.life.advanceLocked(connackHeld)
	t.Cleanup(func() {
		_ = client.Close()
		p.life.close(causeOf(closeNetwork, "the test has ended"))
		p.life.join()
	})
	return p
}

func (p *parts) writtenLocked() { p.writes++ }

func (p *parts) passedReviewLocked(r *enforced) bool { return r == p.passed }

func (p *parts) reviewAgainLocked() { p.reviews++ }

func (*parts) matchingFilters([]byte) int { return 1 }
