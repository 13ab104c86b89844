package docs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	fleetSize    = 1000
	publishEvery = 5 * time.Second
)

// fleet is MQTT 3.1.1 devices with wills, half of them with clean sessions, and one subscriber of all their messages.
type fleet struct {
	options     mqttc.Options
	stopDevices func()
	stopReader  func()
	wills       atomic.Int64
	// served has the time at which each device sent its last acknowledged message, in Unix ns.
	served [fleetSize]atomic.Int64

	mu              sync.Mutex
	acked, received map[string]bool
}

// dialFrom dials from a network namespace. The thread that has entered it ends with its goroutine.
func dialFrom(namespace string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, _ string) (conn net.Conn, err error) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			runtime.LockOSThread()
			var f *os.File
			if f, err = os.Open("/run/netns/" + namespace); err != nil {
				return
			}
			defer func() { _ = f.Close() }()
			if err = unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err == nil {
				conn, err = new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:8883")
			}
		}()
		<-done
		return conn, err
	}
}

// spawn runs loops until the returned function is called.
func spawn(count int, loop func(ctx context.Context, i int)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for i := range count {
		wg.Go(func() { loop(ctx, i) })
	}
	return func() { cancel(); wg.Wait() }
}

func startFleet(t *testing.T, namespace, caPEM, password string) *fleet {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(caPEM))
	f := &fleet{acked: map[string]bool{}, received: map[string]bool{}, stopReader: func() {}, options: mqttc.Options{
		URL: "mqtts://mqtt.example.net:8883", TLS: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}, Dial: dialFrom(namespace),
		Version: mqtt.V311, KeepAlive: 5 * time.Minute, Username: "ann", Password: []byte(password), ClientID: "reader",
	}}
	harness.Wait(t, harness.Patience, "the subscription", func(ctx context.Context) error {
		c, err := mqttc.Dial(ctx, f.options)
		if err != nil {
			return err
		}
		defer c.Abort()
		_, err = c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: "fleet/#", QoS: 1})
		return err
	})
	f.listen(true)
	f.stopDevices = spawn(fleetSize, f.device)
	t.Cleanup(func() { f.stopDevices(); f.stopReader() })
	return f
}

// stayConnected calls use with one connection after the other, until ctx ends.
func stayConnected(ctx context.Context, o mqttc.Options, use func(*mqttc.Client)) {
	for ; ctx.Err() == nil; time.Sleep(time.Second + rand.N(time.Second)) {
		timed, cancel := context.WithTimeout(ctx, 30*time.Second)
		c, err := mqttc.Dial(timed, o)
		if cancel(); err == nil {
			stop := context.AfterFunc(ctx, c.Abort)
			use(c)
			<-c.Done()
			stop()
		}
	}
}

// listen connects or disconnects the subscriber.
func (f *fleet) listen(on bool) {
	if f.stopReader(); !on {
		return
	}
	o := f.options
	o.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if strings.HasSuffix(string(p.Topic), "/status") {
			f.wills.Add(1)
		}
		f.received[string(p.Payload)] = true
	}
	f.stopReader = spawn(1, func(ctx context.Context, _ int) { stayConnected(ctx, o, func(*mqttc.Client) {}) })
}

// device never gives up on a connection by itself, so it leaves a frozen node only if the load balancer closes it.
func (f *fleet) device(ctx context.Context, i int) {
	o, sent := f.options, 0
	o.ClientID, o.Clean = fmt.Sprint("d", i), i%2 == 0
	o.Will = &mqtt.Will{Topic: "fleet/" + o.ClientID + "/status", Payload: []byte("offline"), QoS: 1}
	time.Sleep(rand.N(publishEvery))
	stayConnected(ctx, o, func(c *mqttc.Client) {
		for {
			sent++
			began, payload := time.Now(), fmt.Sprint(o.ClientID, " ", sent)
			if _, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte("fleet/" + o.ClientID), Payload: []byte(payload), QoS: 1}); err != nil {
				return
			}
			f.mu.Lock()
			f.acked[payload] = true
			f.mu.Unlock()
			f.served[i].Store(began.UnixNano())
			select {
			case <-c.Done():
				return
			case <-time.After(publishEvery):
			}
		}
	})
}

// settle waits until every device has had a new message acknowledged, and the subscriber has it.
func (f *fleet) settle(t *testing.T) {
	t.Helper()
	since := time.Now().UnixNano()
	harness.Wait(t, 2*time.Minute, "all devices to be served", func(context.Context) error {
		for i := range f.served {
			if f.served[i].Load() < since {
				return fmt.Errorf("d%d waits", i)
			}
		}
		return nil
	})
	f.awaitMessages(t)
}

// awaitMessages waits until the subscriber has every message that is acknowledged by now.
func (f *fleet) awaitMessages(t *testing.T) {
	t.Helper()
	f.mu.Lock()
	want := slices.Collect(maps.Keys(f.acked))
	f.mu.Unlock()
	harness.Wait(t, 2*time.Minute, "the acknowledged messages", func(context.Context) error {
		f.mu.Lock()
		defer f.mu.Unlock()
		if want = slices.DeleteFunc(want, func(m string) bool { return f.received[m] }); len(want) > 0 {
			return fmt.Errorf("%d of %d are missing, such as %s", len(want), len(f.acked), want[0])
		}
		return nil
	})
}

// missing counts the acknowledged messages that the subscriber lacks.
func (f *fleet) missing() (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for m := range f.acked {
		if !f.received[m] {
			n++
		}
	}
	return n
}
