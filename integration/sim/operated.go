package sim

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// calmStart is how long an operated run goes without a fault at first.
const calmStart = 3 * time.Second

func (m *mix) operated() bool { return m.knobs != nil }

// operate returns the options of a seed's second run, in which an operator works during the faults.
func operate(o Options) Options {
	rng := rand.New(rand.NewPCG(o.Seed, 0x3f))
	o.Shards, o.UnevenDisks, o.Nodes = 2+rng.IntN(2), rng.IntN(2) == 0, []int{3, 3, 3, 4}[rng.IntN(4)]
	m := mix{name: "an operator works", duration: faultTime, idleLanes: min(1, rng.IntN(4)), knobs: []*knob{}}
	if m.streams = o.Seed%4 == 0; m.streams {
		m.name, m.duration = m.name+", streams", faultTime/2
	}
	if m.commands = !m.streams; o.Seed%8 == 0 {
		m.name, m.idleLanes = m.name+", no faults", 2
	}
	only, all := os.Getenv("FLOTILLA_SIM_KNOBS"), knobs()
	for _, i := range rng.Perm(len(all)) {
		k := all[i]
		drawn := rng.IntN(100) < k.percent && k.suits(m.streams) && !slices.ContainsFunc(m.knobs, k.conflicts)
		if k.booted = k.boot != nil && rng.IntN(3) > 0; only != "" {
			drawn = slices.Contains(strings.Split(only, ","), k.key)
		}
		if drawn {
			m.name, m.knobs = m.name+", "+k.key, append(m.knobs, k)
		}
	}
	o.mix = m
	return o
}

// configureKnobs lets clients log in, and gives a new cluster the values that it begins with.
func (w *World) configureKnobs(cfg *cluster.Config) {
	cfg.Session.Authenticator = &auth.Chain{Backends: []auth.Backend{&auth.Builtin{}}, AllowAnonymous: true}
	cfg.Settings.InboxOverflow, cfg.Settings.MaxSessionExpiry = "drop_oldest", 720*time.Hour // the first values of their knobs
	for _, k := range w.opt.mix.knobs {
		if k.booted {
			k.boot(&cfg.Settings)
		}
	}
}

// runOperated is Run with an operator.
func (w *World) runOperated() {
	if err := w.form(); err != nil {
		w.Failf("the cluster does not form: %v", err)
		w.Close(false)
		return
	}
	l := w.emptyWorkload()
	o := w.newOperator("setup")
	if w.opt.mix.streams {
		o.must("create the tenant of the streams", func() (err error) {
			w.streamsTenantID, err = o.ensureTenant(streamsTenant)
			return err
		})
	}
	if !slices.ContainsFunc(w.opt.mix.knobs, func(k *knob) bool { return k.key == "inbox.overflow" }) {
		w.beginWith("inbox.overflow", "drop_oldest")
	}
	for _, k := range w.opt.mix.knobs {
		l.addKnob(k)
	}
	l.addErrands()
	l.addOperatedClients()
	l.addBackends(w.newBackends())
	w.startStreams()
	l.Start()
	time.Sleep(calmStart)
	w.disturb(time.Now().Add(w.opt.mix.duration))
	if w.opt.mix.idleLanes < 2 {
		w.Heal()
		if err := newOperators(w, time.Now()).rest(); err != nil {
			w.Failf("I27: the cluster does not come to rest: %v", err)
		}
	}
	w.finish(l)
}

// addOperatedClients adds the clients whose messages the checker follows. Some are offline for long enough to reach
// a low limit of their queue or of their session.
func (l *Workload) addOperatedClients() {
	w := l.w
	for qos := byte(1); qos <= 2; qos++ {
		name := fmt.Sprint("p", qos)
		l.pubs = append(l.pubs, w.newPublisher(name, topicName("q", qos, name), qos, 400*time.Millisecond))
	}
	if w.opt.mix.streams { // that workload has enough clients
		l.subs = w.newCrew()[2:]
		return
	}
	for i := range 3 {
		s := w.newSubscriber(fmt.Sprint("sleeper-", w.opt.Seed, "-", i), "q/#", byte(1+i%2)) // the seed varies the shards
		s.life, s.absence = time.Second, 10*time.Second
		l.subs = append(l.subs, s)
	}
	l.subs = append(l.subs, w.newSubscriber("s-will", willFilter, 2))
	l.mortals, l.retained = w.newMortals()[:2], []string{willFilter}
	addRewriters(l)
	[]func(*Workload){addLastWords, addRivalWriters}[w.opt.Seed/2%2](l)
}

// addRewriters adds devices that send a reading and retain a value with QoS 0, reconnect, and retain a newer value
// with any QoS. The older one must not come back (I13).
func addRewriters(l *Workload) {
	l.addResident("s-state", "state/#")
	l.retained = append(l.retained, "state/#")
	for i := range 2 {
		p := l.w.newPublisher(fmt.Sprint("rewriter-", l.w.opt.Seed, "-", i), "", 0, 0)
		p.forgets = true
		l.repeat(func(n int) {
			p.topic = topicName("state", i, n)
			mc := p.connect(l.stop)
			if mc == nil {
				return
			}
			p.awaitFault(either(mc.Done(), l.stop), 2*time.Second, 5*time.Second)
			p.pause(mc.Done(), 0, 300*time.Millisecond)
			for _, p.retain = range []bool{false, true} {
				p.qos = 0
				p.send(mc)
			}
			p.pause(mc.Done(), time.Millisecond, 100*time.Millisecond)
			_ = mc.Close() // it never fails
			p.abandon()
			p.qos = []byte{1, 2, 2}[p.rng.IntN(3)]
			p.visit(l.stop, p.topic)
		})
	}
}

// noteGrantedExpiry gives a CONNECT the Session Expiry Interval that mqtt.max_session_expiry has cut it to.
func (c *client) noteGrantedExpiry(ev *checker.Event, mc *mqttc.Client) {
	if ack := mc.Connack(); c.w.opt.mix.operated() && ack.HasSessionExpiry && ack.SessionExpiry < checker.LongExpiry {
		ev.Expiry = ack.SessionExpiry
		c.observed("mqtt.max_session_expiry", seconds(ev.Expiry), ev.T)
	}
}

// hasExpired reports whether the operator's limit may have ended the session before this connection.
func (c *client) hasExpired(mc *mqttc.Client) bool {
	return c.w.opt.mix.operated() && !mc.SessionPresent()
}

// accepts closes a connection on which the client could not use QoS 2 or RETAIN, and reports whether it is still open.
func (c *client) accepts(mc *mqttc.Client) bool {
	if ack := mc.Connack(); c.w.opt.mix.operated() && (ack.HasMaximumQoS || ack.RetainUnavailable) {
		_ = mc.Close() // it never fails
		time.Sleep(time.Second)
		return false
	}
	return true
}
