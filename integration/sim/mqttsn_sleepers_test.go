package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/snclient"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

const (
	// A device announces a sleep of meterSleep, so its will is due after 30 s. It wakes within meterSleep, and
	// leaves a dead node after 6 s.
	meterSleep   = 20 * time.Second
	meterRetry   = 500 * time.Millisecond
	meterRetries = 11
	meterSites   = 20
	meterDelay   = 20 * time.Millisecond
	// The devices join during meterRamp. Then the backend sends commands for commandTime, and a node is down
	// from meterCrash for downTime.
	meterRamp   = 10 * time.Second
	commandTime = 36 * time.Second
	meterCrash  = 12 * time.Second
	downTime    = 15 * time.Second
)

// TestSleepingDevices shows that sleeping MQTT-SN devices lose no acknowledged message and fire no will, although
// 10 % of the datagrams are lost in each direction and a node crashes. MQTT clients send each device a command
// with QoS 1 and one with QoS 2, and receive its reports. One more device oversleeps, and its will must fire.
//
// FLOTILLA_SLEEPERS is the number of devices: 100, or 10,000 with FLOTILLA_SCENARIOS.
func TestSleepingDevices(t *testing.T) {
	count := harness.Sized(t, "FLOTILLA_SLEEPERS", 100, 10_000)
	bubbleWithin(t, harness.Seed(t), realLimit+time.Duration(count)*50*time.Millisecond, func(t *testing.T, o Options) {
		o.Shards, o.SnapshotAfter, o.Configure = 3, 4<<20, withMQTTSN(meterRetry, meterRetries)
		o.Sync = 10 * time.Millisecond // fake time stands still while the CPU works, so only this makes batches
		w := NewWorld(t, o)
		for _, m := range w.nodes {
			m.skew.Store(0) // a leader whose wall clock is ahead grants the device that oversleeps a new period
		}
		if _, err := w.formWithMQTTSN(); err != nil {
			w.Close(false)
			t.Fatalf("the cluster does not form: %v", err)
		}
		f := newMeterFleet(w, count)
		f.run()
		f.judge(t)
		report(t, w) // the checker judges the reports
	})
}

// meterFleet is the devices of TestSleepingDevices with their backend.
type meterFleet struct {
	w       *World
	backend *Workload
	meters  []*meter
	control *meter // oversleeps
	victim  *machine
	// crashedAt is when the victim crashed, by World.hist.
	crashedAt      atomic.Int64
	wakes, refused atomic.Int64

	mu    sync.Mutex
	wills map[string]time.Time // guarded by mu: when the will of a device first arrived
}

// meter is one device. Only its own goroutine and that of its snclient.Client, which it joins, use it.
type meter struct {
	*client
	fleet *meterFleet
	sn    *snclient.Client
	index int
	node  int
	seq   uint64
	// commands counts the deliveries of each command.
	commands map[checker.ID]int
	// exposed is set if the device was active at the victim when that crashed. Its will may then fire.
	exposed bool
}

func newMeterFleet(w *World, count int) *meterFleet {
	f := &meterFleet{w: w, wills: map[string]time.Time{}, victim: w.lead.latest(1)}
	for site := range meterSites {
		host := fmt.Sprint("site-", site)
		w.lossyLinks(host, transporttest.DatagramFaults{Drop: 0.1})
		for _, m := range w.nodes {
			w.Hub.SetDelay(host, m.id, meterDelay, 0)
			w.Hub.SetDelay(m.id, host, meterDelay, 0)
		}
	}
	for i := range count {
		f.meters = append(f.meters, f.newMeter(i))
	}
	f.control = f.newMeter(count)
	wills := w.newSubscriber("s-will", willFilter, 1)
	wills.onPacket = func(_ int32, p mqtt.Packet) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if p, ok := p.(*mqtt.Publish); ok && f.wills[string(p.Payload)].IsZero() {
			f.wills[string(p.Payload)] = time.Now()
		}
	}
	f.backend = &Workload{w: w, stop: make(chan struct{}), hurry: make(chan struct{}), leave: make(chan struct{})}
	f.backend.subs = []*subscriber{wills, w.newSubscriber("s-reports", "report/#", 2)}
	return f
}

func (f *meterFleet) newMeter(i int) *meter {
	name := fmt.Sprint("meter-", i)
	m := &meter{
		client: &client{w: f.w, name: name, rng: rand.New(rand.NewPCG(f.w.opt.Seed, uint64(i)))},
		fleet:  f, index: i, commands: map[checker.ID]int{},
	}
	m.sn = snclient.New(nil, snclient.Options{
		ClientID: name, KeepAlive: 10 * time.Second, Retry: meterRetry, Retries: meterRetries, ReadBuffer: 512,
		Will: &snclient.Will{Topic: topicName("will", name), Payload: []byte(name), QoS: 1},
		OnMessage: func(msg snclient.Message) {
			id, err := checker.ParsePayload(msg.Payload)
			if err != nil || id.Topic != m.commandTopic() || msg.Topic != id.Topic {
				f.w.Failf("I7: %s received %q on %s", name, msg.Payload, msg.Topic)
			}
			m.commands[id]++
		},
	})
	return m
}

func (m *meter) commandTopic() string { return topicName("command", m.name, "set") }

func (f *meterFleet) run() {
	w := f.w
	f.backend.Start()
	f.control.join()
	f.control.sn.Close()
	due := time.Now().Add(meterSleep * 3 / 2)
	var joined, devices, commanders sync.WaitGroup
	last := make(chan struct{})
	for _, m := range f.meters {
		joined.Add(1)
		devices.Go(func() {
			defer m.sn.Close()
			m.pause(nil, 0, meterRamp)
			m.join()
			joined.Done()
			m.live(last)
		})
	}
	joined.Wait()
	for i := range 4 {
		commanders.Go(func() { f.command(i) })
	}
	time.Sleep(meterCrash)
	f.crashedAt.Store(w.hist.now())
	w.Crash(false, 0, f.victim)
	time.Sleep(downTime)
	w.Start(f.victim)
	commanders.Wait()
	time.Sleep(quietFor) // for the last commands to reach their inboxes
	close(last)
	devices.Wait()
	w.finish(f.backend)

	// The sleep began when it was committed, which is earlier than its confirmation if datagrams were lost.
	if at := f.wills[f.control.name]; at.IsZero() {
		w.Failf("I15: the will of %s, which overslept, did not fire", f.control.name)
	} else if off := at.Sub(due); off < -meterRetries*meterRetry || off > 10*time.Second {
		w.Failf("I15: the will of %s, which overslept, fired %v after it was due", f.control.name, off)
	}
}

// command is commander i of four. Together they send each device one command of each QoS.
func (f *meterFleet) command(i int) {
	p := f.w.newPublisher(fmt.Sprint("commander-", i), "", byte(1+i%2), 0)
	defer p.report()
	late := after(commandTime + readyLimit)
	var mc *mqttc.Client
	connected := func() bool {
		for mc == nil || isClosed(mc.Done()) {
			if mc = p.connect(late); mc == nil {
				return false
			}
			_ = p.resend(mc) // the loop notices a lost connection
		}
		return true
	}
	start := time.Now()
	for n, target := range p.rng.Perm(len(f.meters)) {
		if target%2 != i/2 {
			continue
		}
		time.Sleep(time.Until(start.Add(commandTime * time.Duration(n) / time.Duration(len(f.meters)))))
		if !connected() {
			return
		}
		p.topic = f.meters[target].commandTopic()
		p.send(mc)
	}
	for connected() {
		if p.settle(mc, late) {
			p.goodbye(mc)
			return
		}
	}
}

// attempt runs fn from a new socket, at one node after the other until it succeeds. Then it turns the radio off.
func (m *meter) attempt(what string, fn func() error) bool {
	defer m.sn.Use(nil)
	m.node = m.rng.IntN(len(m.w.nodes))
	var err error
	for range 2 * len(m.w.nodes) {
		m.node = (m.node + 1) % len(m.w.nodes)
		conn, dialErr := m.w.dialSN(fmt.Sprint("site-", m.index%meterSites), m.w.nodes[m.node].id, nil)
		if err = dialErr; err == nil {
			m.sn.Use(conn)
			err = fn()
		}
		if err == nil {
			return true
		}
	}
	m.w.Failf("I27: %s cannot %s: %v", m.name, what, err)
	return false
}

// visit connects, runs fn, and goes to sleep.
func (m *meter) visit(fn func() error) error {
	begun := m.w.hist.now()
	err := m.sn.Connect(context.Background())
	if err == nil {
		err = fn()
	}
	if err == nil {
		err = m.sn.Sleep(context.Background(), meterSleep)
	}
	if m.w.nodes[m.node] == m.fleet.victim && m.fleet.crashedAt.Load() >= begun {
		m.exposed = true
	}
	return err
}

// join subscribes: half of the devices by name, and half with a wildcard, whose topic the gateway registers later.
func (m *meter) join() {
	filter := []string{m.commandTopic(), topicName("command", m.name, "+")}[m.index%2]
	m.attempt("join", func() error {
		return m.visit(func() error {
			_, err := m.sn.Subscribe(context.Background(), filter, 2)
			return err
		})
	})
}

// live wakes or, every third time, connects to send a report. After last is closed it wakes once more.
func (m *meter) live(last <-chan struct{}) {
	for round := m.index; m.pause(last, meterSleep/2, meterSleep); round++ {
		if round%3 == 0 {
			m.report()
		} else {
			m.wake()
		}
	}
	m.pause(nil, 0, 4*time.Second)
	m.wake()
}

func (m *meter) wake() {
	m.attempt("wake", func() error {
		err := m.sn.Wake(context.Background())
		if errors.Is(err, snclient.ErrDisconnected) {
			m.fleet.refused.Add(1)
			if err = m.visit(func() error { return nil }); err == nil {
				err = m.sn.Wake(context.Background())
			}
		}
		return err
	})
	m.fleet.wakes.Add(1)
}

func (m *meter) report() {
	m.seq++
	ev := checker.Event{
		Kind: checker.Publish, T: m.w.hist.now(), Client: m.name, Topic: topicName("report", m.name),
		Seq: m.seq, QoS: byte(1 + m.index%2),
	}
	msg := snclient.Message{Topic: ev.Topic, Payload: snPayload(&ev), QoS: mqttsn.QoS(ev.QoS)}
	m.attempt("report", func() error {
		return m.visit(func() (err error) {
			if ev.End == 0 {
				if err = publishOrResume(m.sn, msg); err == nil {
					ev.End = m.w.hist.now()
				}
			}
			return err
		})
	})
	m.w.rec.Add(ev)
	ev.Kind, ev.End, ev.Count = checker.Resent, 0, 2*meterRetries // each lost PUBACK repeats a message with QoS 1
	m.w.rec.Add(ev)
}

// judge checks the commands and the wills. The checker's time grows with sessions times topics, so the deliveries
// to the devices are not part of the history.
func (f *meterFleet) judge(t *testing.T) {
	byTopic := map[string]*meter{}
	exposed, fired := 0, 0
	for _, m := range f.meters {
		byTopic[m.commandTopic()] = m
		_, will := f.wills[m.name]
		switch {
		case m.exposed && will:
			fired++
			fallthrough
		case m.exposed:
			exposed++
		case will:
			f.w.Failf("I15: the will of %s fired, although the device never lost a connection or overslept", m.name)
		}
	}
	commands, reports := 0, 0
	for _, ev := range f.w.rec.Events() {
		m := byTopic[ev.Topic]
		switch {
		case ev.Kind != checker.Publish || ev.End == 0:
		case m == nil:
			reports++
		default:
			commands++
			n := m.commands[checker.ID{Run: runName, Publisher: ev.Client, Topic: ev.Topic, Seq: ev.Seq}]
			if n == 0 || n > 1 && ev.QoS == 2 {
				f.w.Failf("I1, I2: %s received command %d of %s, with QoS %d, %d times", m.name, ev.Seq, ev.Client, ev.QoS, n)
			}
		}
	}
	count := len(f.meters)
	t.Logf("%d devices: %d commands and %d reports acknowledged; %d wakes, %d of them refused; "+
		"%d devices were active at the node that crashed, and %d of their wills fired",
		count, commands, reports, f.wakes.Load(), f.refused.Load(), exposed, fired)
	if commands < count*3/2 || reports < count/3 || exposed > 5+count/20 {
		t.Error("the run proves too little")
	}
}
