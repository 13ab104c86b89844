package admin

import (
	"cmp"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/session"
)

// clientsPerNode is the minimum length of each node's ranking of noisy clients. A client that reconnects
// through a load balancer can be noisy without leading on any node.
const clientsPerNode = 100

// noisyClient holds the inbound rates of one or more connections of a client.
type noisyClient struct {
	view.ClientInfo
	// coverage is the fraction of the window over which the rates are averaged. It is below 1 for a single
	// connection that is younger than the window.
	coverage float64
}

// plus returns the rates of both over the whole window, with the other fields of the newer connection.
func (a noisyClient) plus(b noisyClient) noisyClient {
	sum := noisyClient{a.ClientInfo, 1}
	aClosed, bClosed := a.State == view.ClientDisconnected, b.State == view.ClientDisconnected
	if aClosed && !bClosed || aClosed == bClosed && b.ConnectedAt.After(a.ConnectedAt) {
		sum.ClientInfo = b.ClientInfo
	}
	sum.MessagesInRate = roundRate(a.MessagesInRate*a.coverage + b.MessagesInRate*b.coverage)
	sum.BytesInRate = roundRate(a.BytesInRate*a.coverage + b.BytesInRate*b.coverage)
	return sum
}

// noisyClients adds up connections by client ID.
type noisyClients map[string]noisyClient

func (n noisyClients) add(c noisyClient) {
	if other, ok := n[c.ClientID]; ok {
		c = c.plus(other)
	}
	n[c.ClientID] = c
}

func (n noisyClients) addPart(p *topPart) {
	for _, c := range p.Noisy.Items {
		n.add(noisyClient{c, cmp.Or(p.Coverage[c.ClientID], 1)})
	}
}

// closedClients returns the clients that published on connections that this node has closed since, and the
// window of their rates.
func (ad *Admin) closedClients(tenant string) (noisyClients, time.Duration) {
	closed := noisyClients{}
	window := ad.server.EachClosedClient(tenant, func(last session.ClientInfo, messageRate, byteRate float64) {
		c := (&clientAt{ad.NodeID, last}).info()
		c.State, c.MessagesInRate, c.BytesInRate = view.ClientDisconnected, roundRate(messageRate), roundRate(byteRate)
		c.MessagesOutRate, c.BytesOutRate, c.Inflight, c.OldestUnackedS = 0, 0, 0, 0
		closed.add(noisyClient{c, 1})
	})
	return closed, window
}

// coverage returns the fraction of the window that the rates of an open connection cover. They cover at least 1 s.
func (ad *Admin) coverage(c *view.ClientInfo, window time.Duration) float64 {
	age := max(ad.Cfg.Clock().Sub(c.ConnectedAt), time.Second)
	return min(age.Seconds()/window.Seconds(), 1)
}
