package access_test

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth/external"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A service responds like this to a wrong secret, or when its database is down.
func TestAuthorizerRevokesNothingWithoutAResult(t *testing.T) {
	for _, status := range []int32{http.StatusForbidden, http.StatusOK} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			var current, requests atomic.Int32
			current.Store(http.StatusNoContent)
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				w.WriteHeader(int(current.Load()))
				fmt.Fprint(w, `{"message":"error"}`)
			}))
			t.Cleanup(s.Close)
			service, err := external.NewAuthorizer(external.HookConfig{URL: s.URL, Timeout: time.Minute}, nil)
			if err != nil {
				t.Fatal(err)
			}
			p := newPlatform(t, 0, func(c *cluster.Config) { c.Session.Delegate = authorizer.New(service, authorizer.Limits{}) })
			ann, connected := p.subscriber("ann", "a/#")
			away, resumed := p.subscriber("ann.away", "a/#")
			p.disconnect(away, "ann.away")
			p.must(p.n.CreateStream(t.Context(), view.NewStream{Name: "s", Filter: "b/#"}))
			_, streamed := p.subscriber("ann.stream", "$stream/s")
			current.Store(status)
			before := requests.Load()
			clustertest.Publish(t, p.staff, "b/1", "y", 1)
			p.until("a request about the stream's topic", func() bool { return requests.Load() > before })
			streamed.WaitFor(t)
			p.clear()
			clustertest.Publish(t, p.staff, "a/1", "x", 1)
			p.dial("ann.away", mqttc.Options{OnMessage: resumed.OnMessage})
			if codes, err := ann.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "new"}); err != nil || codes[0] != mqtt.NotAuthorized {
				t.Error(codes, err)
			}
			connected.WaitFor(t)
			resumed.WaitFor(t)
			current.Store(http.StatusNoContent)
			p.clear()
			connected.WaitFor(t, "a/1=x")
			resumed.WaitFor(t, "a/1=x")
			streamed.WaitFor(t, "b/1=y")
		})
	}
}

func TestAuthorizerTakesOverAWillFromARule(t *testing.T) {
	p := newPlatform(t, time.Hour)
	p.answer("will", authorizer.Deny)
	p.setRules("allow", view.Rule{Allow: "publish", Topics: []string{"will"}})
	ann := p.dial("ann", mqttc.Options{Will: &mqtt.Will{Topic: "will"}})
	p.setRules("allow")
	p.until("the revocation", func() bool { return ann.Err() != nil })
}

func TestClearingTheAuthorizerFailsWhileAWillKeepsItsPermission(t *testing.T) {
	for name, outage := range map[string]authorizer.Result{"fails": authorizer.Unknown, "hangs": hangs} {
		t.Run(name, func(t *testing.T) {
			p := newPlatform(t, time.Hour)
			p.setRules("deny", view.Rule{Allow: "publish", Topics: []string{"by-rule"}})
			p.dial("ann.1", mqttc.Options{Will: &mqtt.Will{Topic: "will"}})
			p.dial("ann.2", mqttc.Options{Will: &mqtt.Will{Topic: "by-rule"}})
			p.answer("", outage)
			for range 2 {
				_, err := p.n.Access.ClearAuthorizer(t.Context(), "", "")
				if err == nil || !strings.Contains(err.Error(), "wills that keep their permission: 1") {
					t.Fatal(err)
				}
			}
			p.must(p.n.Access.ClearAuthorizer(t.Context(), "", "ann.2"))
			p.answer("", authorizer.Allow)
			p.until("a successful clear", func() bool {
				_, err := p.n.Access.ClearAuthorizer(t.Context(), "", "")
				return err == nil
			})
		})
	}
}

func TestAuthorizerIsClearedDuringAHandshake(t *testing.T) {
	var armed atomic.Pointer[platform]
	p := newPlatform(t, time.Hour, func(c *cluster.Config) {
		c.Clock = func() time.Time { // a handshake reads the clock between its login and its commit
			if p := armed.Load(); p != nil && bytes.Contains(debug.Stack(), []byte("connectRequest")) {
				armed.Store(nil)
				p.answer("will", authorizer.Deny)
				p.n.Gateway.Server().ClearAuthorizer(t.Context(), authorizer.Scope{})
			}
			return time.Now()
		}
	})
	armed.Store(p)
	ann, err := p.cleanClient(mqttc.Options{ClientID: "c", Will: &mqtt.Will{Topic: "will"}})
	p.until("the revocation", func() bool { return armed.Load() == nil && (err != nil || ann.Err() != nil) })
}

// pipeClient exchanges single packets with the node.
type pipeClient struct {
	*platform
	conn net.Conn
	in   *mqtt.Reader
}

func (p *platform) pipe(serve func(*session.Server, net.Conn)) *pipeClient {
	near, far := net.Pipe()
	p.Cleanup(func() { _ = near.Close() })
	_ = near.SetDeadline(time.Now().Add(time.Minute))
	serve(p.n.Gateway.Server(), far)
	c := &pipeClient{p, near, mqtt.NewReader(near, mqtt.Limits{})}
	c.in.SetVersion(mqtt.V5)
	c.send(&mqtt.Connect{Version: mqtt.V5, ClientID: "c", KeepAlive: 600})
	c.expect(mqtt.TypeConnack)
	return c
}

func (c *pipeClient) send(packet mqtt.Packet) {
	c.Helper()
	b, err := mqtt.Append(nil, mqtt.V5, packet)
	c.must(b, err)
	c.must(c.conn.Write(b))
}

func (c *pipeClient) expect(want mqtt.Type) {
	c.Helper()
	if got, err := c.in.Next(); err != nil || got.Type() != want {
		c.Fatalf("got %+v, %v; want %v", got, err, want)
	}
}

func TestAuthorizerDoesNotDelayPingsDuringASubscribe(t *testing.T) {
	p := newPlatform(t, time.Hour)
	p.answer("a", hangs)
	c := p.pipe(func(s *session.Server, nc net.Conn) { s.Serve(nc, session.Meta{}) })
	c.send(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: "a"}}})
	c.send(&mqtt.Pingreq{})
	c.expect(mqtt.TypePingresp)
	p.answer("a", authorizer.Allow)
	c.expect(mqtt.TypeSuback)
}

func TestAuthorizerOutageLetsADeviceSleep(t *testing.T) {
	p := newPlatform(t, time.Hour)
	var device *session.Device
	connect := func(wake bool) *pipeClient {
		return p.pipe(func(s *session.Server, nc net.Conn) {
			device = s.ServeDevice(nc, session.Meta{Transport: "sn"}, session.DeviceOptions{Wake: wake})
		})
	}
	sleep := func(c *pipeClient) {
		done := device.Sleep(3600)
		c.send(&mqtt.Disconnect{})
		p.must(nil, <-done)
	}
	c := connect(false)
	c.send(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: "a", QoS: 1}}})
	c.expect(mqtt.TypeSuback)
	sleep(c)
	clustertest.Publish(t, p.staff, "a", "x", 1)
	p.answer("", authorizer.Unknown)
	p.clear()
	c = connect(true)
	c.expect(mqtt.TypePingresp)
	sleep(c)
	p.answer("", authorizer.Allow)
	p.clear()
	connect(true).expect(mqtt.TypePublish)
}
