package sim

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// feature is a scenario that a seed draws independently of all others, so that every combination occurs.
type feature struct {
	name  string
	oneIn int
	add   func(*Workload)
}

func features() []feature {
	return []feature{
		{"expiry", 5, addExpiry},
		{"short sessions", 4, addShortSessions},
		{"full queue", 5, addFullQueue},
		{"limits", 5, addLimits},
		{"quotas", 6, addQuotas},
		{"ACL file", 6, addACLFile},
		{"ACL rules", 6, addACLRules},
		{"large payloads", 8, addLargePayloads},
		{"restarts", 5, addRestartingPublisher},
		{"early publishes", 5, addEarlyPublisher},
		{"last words", 4, addLastWords},
		{"rival writers", 5, addRivalWriters},
		{"backlog", 6, addBacklog},
		{"QoS 0", 3, addQoS0Devices},
	}
}

// drawFeatures adds the features of a seed, or those that FLOTILLA_SIM_FEATURES names, separated by commas.
func (m *mix) drawFeatures(seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0x3e))
	if m.restore {
		if m.fullStop = rng.IntN(4) > 0; m.fullStop {
			m.name += " after a full stop"
		}
		return
	}
	only := os.Getenv("FLOTILLA_SIM_FEATURES")
	for _, f := range features() {
		drawn := rng.IntN(f.oneIn) == 0
		if only != "" {
			drawn = slices.Contains(strings.Split(only, ","), f.name)
		}
		if !drawn {
			continue
		}
		m.name, m.scenarios = m.name+", "+f.name, append(m.scenarios, f.add)
		switch {
		case f.name == "ACL file":
			m.aclFile = true
		case f.name == "short sessions" && m.idleLanes < 2:
			m.quorumLoss, m.duration = true, m.duration+quorumLossTime/2
		}
	}
}

// inRounds adds a publisher that calls round shortly before each fault, or after a pause of up to most. It
// resends what has no answer, and begins a round only when nothing is in flight.
func (l *Workload) inRounds(p *publisher, most time.Duration, round func(mc *mqttc.Client)) {
	l.scripts = append(l.scripts, func() {
		defer p.report()
		for mc := p.connect(l.hurry); mc != nil; mc = p.connect(l.hurry) {
			_ = p.resend(mc) // a lost connection ends the loop below
			for ended := either(mc.Done(), l.stop); p.settle(mc, l.hurry) && p.awaitFault(ended, most/3, most); {
				round(mc)
			}
			p.end(mc)
			if isClosed(l.stop) && p.session.Len() == 0 || !p.pause(l.hurry, 100*time.Millisecond, 500*time.Millisecond) {
				return
			}
		}
	})
}
