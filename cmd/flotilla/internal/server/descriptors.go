package server

import (
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// A node ends itself when its storage cannot open a file, so clients get only the file descriptors that the
// node can never want itself.
const (
	// ownFiles are standard streams, listeners, votes, logs that are written, and files that are read for a
	// moment.
	ownFiles = 64
	// filesPerGroup are the connections to the other replicas of a group, both ways.
	filesPerGroup = 6
	// leastTables and mostTables bound the table files that one database keeps open.
	leastTables, mostTables = 74, 1000
	// leastClients is with how many a start makes sense.
	leastClients = 16
)

// descriptors says what a process's file descriptors are for.
type descriptors struct {
	all     int
	tables  int // of each of the two databases
	admin   int // connections of the admin port
	clients int // connections of the client ports
}

// shareDescriptors divides them: what the node needs for itself is set aside, and clients get the rest, at
// most 90 %.
func shareDescriptors(all, shards int) (descriptors, error) {
	d := descriptors{all: all, tables: min(max(all/8, leastTables), mostTables), admin: max(32, all/32)}
	own := ownFiles + cluster.PayloadDescriptors + filesPerGroup*(shards+1) + 2*d.tables + d.admin
	// The ports accept a few more than the limit, to tell them why they are refused.
	d.clients = min(all/10*9, (all-own-leastClients)/51*50)
	if d.clients < leastClients {
		least := ownFiles + cluster.PayloadDescriptors + filesPerGroup*(shards+1) + 2*leastTables + 32 + 5*leastClients
		return d, fmt.Errorf("%d file descriptors are too few: a node with %d shards needs %d, plus one "+
			"per client. Raise the limit with ulimit -n, LimitNOFILE= in a systemd unit, or --ulimit "+
			"nofile= for a container", all, shards, least)
	}
	return d, nil
}

// fitDescriptors lowers the limits in c to what the file descriptors of this process allow.
func fitDescriptors(c *cluster.Config, lg *zap.Logger) (descriptors, error) {
	limit, known := descriptorLimit()
	if !known {
		return descriptors{}, nil
	}
	d, err := shareDescriptors(limit, c.Settings.Shards)
	if err != nil {
		return d, configErrorf("%w", err)
	}
	c.Raft.OpenFiles = d.tables
	c.ClientsBeside = func(shards int) int {
		grown, _ := shareDescriptors(limit, shards) // a running node keeps serving the fewest clients
		return max(grown.clients, leastClients)
	}
	switch most := &c.Session.MaxConnections; {
	case *most == 0:
		*most = d.clients
	case *most > d.clients && slices.ContainsFunc(c.Listeners, onUDP): // ClientsBeside bounds the TCP clients
		lg.Info("the file descriptor limit allows fewer TCP connections than limits.connections: the rest is "+
			"available to QUIC and MQTT-SN clients only", zap.Int("connections", *most), zap.Int("allowed", d.clients))
	case *most > d.clients:
		lg.Warn("limits.connections exceeds what the file descriptor limit allows and was lowered: raise "+
			"the limit with ulimit -n or LimitNOFILE=",
			zap.String("event", "config.warning"), zap.Int("connections", *most), zap.Int("allowed", d.clients), zap.Int("descriptors", d.all))
		*most = d.clients
	}
	return d, nil
}

// onUDP reports whether all clients of a listener share one file descriptor.
func onUDP(l transport.ClientConfig) bool {
	return l.Protocol == transport.ProtocolQUIC || l.Protocol == transport.ProtocolSN
}
