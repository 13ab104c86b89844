package sn

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// UDP does not report that a peer is gone, so the gateway probes a silent device that has no keep alive. After
// probeAfter it sends up to maxProbes PINGREQ packets, probeEvery apart, and gives up one interval after the last.
// That makes 28 hours, which is more than the longest keep alive or sleep allows (1.5 times 65,535 s).
const (
	probeAfter = 18 * time.Hour
	probeEvery = 30 * time.Minute
	maxProbes  = 20
)

// needsProbes reports whether the connection is that of an active device without a keep alive.
func (c *conn) needsProbes() bool { return c.phase == connected && !c.wake && c.hello.Duration == 0 }

// probeAt returns when probe is due.
func (c *conn) probeAt() time.Duration {
	return c.heard + probeAfter + time.Duration(c.probes)*probeEvery
}

// probe sends the next PINGREQ, or ends the connection as lost. The DISCONNECT is for a subscriber that is alive
// and ignores PINGREQ, which would otherwise wait for messages forever.
func (c *conn) probe() {
	if c.probes == maxProbes {
		c.notifyClosed()
		c.end(errSilent)
		return
	}
	c.probes++
	c.send(&mqttsn.Pingreq{})
}
