package config

import (
	"strings"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// Kafka reports whether the listener serves Kafka consumers.
func (l *Listener) Kafka() bool { return l.Protocol == transport.ProtocolKafka }

func (l *Listener) checkKafka(key string, bad badFn) {
	if strings.HasSuffix(l.Advertise.String(), ":0") {
		bad("%s.advertise %s has port 0: use the port that Kafka clients can reach", key, l.Advertise)
	}
}

// warnOfKafka names Kafka listeners whose clients may be told an address that they cannot reach. A Kafka client
// uses the configured address only to look up the broker's, so it logs in and then fails to read.
func (c *Config) warnOfKafka(warn badFn) {
	const advice = "set listeners[%d].advertise to the address that Kafka clients use"
	for i := range c.Listeners {
		switch l := &c.Listeners[i]; {
		case !l.Kafka() || l.Advertise.On():
		case len(l.TrustedProxies) > 0:
			warn("listener %s is behind a proxy and has no advertise, so clients may be told to bypass the proxy: "+advice, l.Name, i)
		case l.Addr.Wildcard():
			warn("listener %s has a wildcard address and no advertise, so clients are told the node's own address, "+
				"which fails behind a load balancer, NAT or a container's port mapping: "+advice, l.Name, i)
		}
	}
}
