package access_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// hangs is a result of platform: the request does not return until the result changes.
const hangs = authorizer.Ignore + 1

// platform is a node with an authorizer. A rule allows the user staff everything.
type platform struct {
	*rig
	staff *mqttc.Client
	seen  clustertest.Inbox // by staff

	mu      sync.Mutex
	results map[string]authorizer.Result // by topic, or "" for all others
	asked   []string
}

func newPlatform(t *testing.T, ttl time.Duration, edits ...func(*cluster.Config)) *platform {
	t.Parallel()
	p := &platform{rig: &rig{TB: t, cfg: clustertest.Config(t, t.TempDir())}}
	p.results = map[string]authorizer.Result{"": authorizer.Allow}
	p.cfg.Settings.Shards, p.cfg.Logger = 1, zap.NewNop()
	p.cfg.Session.Authenticator = &auth.Chain{Backends: []auth.Backend{&auth.Builtin{}}, AllowAnonymous: true}
	p.cfg.Session.Delegate = authorizer.New(p, authorizer.Limits{TTL: ttl})
	for _, edit := range edits {
		edit(&p.cfg)
	}
	p.n, p.cfg.Registerer = clustertest.StartCounted(t, p.cfg)
	p.add("ann", "staff")
	p.setRules("deny")
	p.staff = p.dial("staff", mqttc.Options{OnMessage: p.seen.OnMessage})
	return p
}

func (p *platform) setRules(fallback string, rules ...view.Rule) {
	p.rules(fallback, append([]view.Rule{{Allow: "all", Users: []string{"staff"}, Topics: []string{"#"}}}, rules...)...)
}

func (*platform) Serves(tenant string) bool { return tenant == "" }

func (*platform) Reduce(c authorizer.Client) authorizer.Client {
	c.Port = ""
	return c
}

func (p *platform) Decide(ctx context.Context, _ authorizer.Client, q authorizer.Question) (authorizer.Result, error) {
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		p.mu.Lock()
		p.asked = append(p.asked, q.Topic)
		result, ok := p.results[q.Topic]
		if !ok {
			result = p.results[""]
		}
		p.mu.Unlock()
		if result == authorizer.Unknown {
			break
		} else if result != hangs {
			return result, nil
		}
	}
	return authorizer.Unknown, errors.New("the service is down")
}

func (p *platform) answer(topic string, r authorizer.Result) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.results[topic] = r
}

func (p *platform) requests() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.asked)
}

func (p *platform) clear() { p.must(p.n.Access.ClearAuthorizer(p.Context(), "", "")) }

func (p *platform) dropped(reason string) float64 {
	return clustertest.Counter(p, p.cfg.Registerer, "flotilla_messages_dropped_total", reason)
}

func (p *platform) subscriber(id, filter string) (*mqttc.Client, *clustertest.Inbox) {
	got := new(clustertest.Inbox)
	c := p.dial(id, mqttc.Options{OnMessage: got.OnMessage})
	clustertest.Subscribe(p, c, filter, 1)
	return c, got
}

func (p *platform) disconnect(c *mqttc.Client, id string) {
	_ = c.Close()
	p.until("the disconnect", func() bool { s, ok, _ := p.n.Session(p.Context(), id, false); return ok && !s.Connected })
}

// cleanClient connects ann without a persistent session.
func (p *platform) cleanClient(o mqttc.Options) (*mqttc.Client, error) {
	o.URL, o.Username, o.Password, o.Clean = p.n.Addrs().MQTT, "ann", []byte("secret"), true
	c, err := mqttc.Dial(p.Context(), o)
	if err == nil {
		p.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

func TestAuthorizerDecidesWhatNoRuleDecides(t *testing.T) {
	p := newPlatform(t, time.Hour)
	secret := view.Rule{Deny: "all", Topics: []string{"a/secret"}}
	p.setRules("deny", secret)
	p.answer("denied", authorizer.Deny)
	p.answer("ignored", authorizer.Ignore)
	clustertest.Send(t, p.staff, mqtt.Publish{Topic: []byte("a/kept"), Payload: []byte("r"), QoS: 1, Retain: true})
	ann, got := p.subscriber("ann", "a/#")
	got.WaitFor(t, "a/kept=r")
	clustertest.Publish(t, p.staff, "a/secret", "s", 1)
	publish := func(topic string, want bool) {
		t.Helper()
		if code := clustertest.Send(t, ann, mqtt.Publish{Topic: []byte(topic), QoS: 1}); code.Failed() == want {
			t.Errorf("%s: %v", topic, code)
		}
	}
	for _, topic := range []string{"a/secret", "$SYS/x", "denied", "$delayed/1/denied", "ignored"} {
		publish(topic, false)
	}
	publish("a/1", true)
	publish("a/1", true)
	got.WaitFor(t, "a/kept=r", "a/1=", "a/1=")
	p.setRules("allow", secret)
	publish("ignored", true)
	publish("denied", false)
	if codes, err := ann.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "$share/g/denied"}); err != nil || codes[0] != mqtt.NotAuthorized {
		t.Error(codes, err)
	}
	acme := p.tenant("acme", nil)
	if code := clustertest.Send(t, acme.connect("c", nil), mqtt.Publish{Topic: []byte("$x"), QoS: 1}); !code.Failed() {
		t.Error("the authorizer decides for a tenant that it does not serve")
	}
	if asked := fmt.Sprint(p.requests()); asked != "[a/# denied ignored a/1 denied]" {
		t.Error("requests:", asked)
	}
}

func TestAuthorizerOutageAcknowledgesNothing(t *testing.T) {
	p := newPlatform(t, time.Hour)
	p.setRules("allow")
	p.answer("", authorizer.Unknown)
	for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
		for qos := range byte(3) {
			c, err := p.cleanClient(mqttc.Options{ClientID: "c", Version: v})
			p.must(c, err)
			if qos == 0 {
				_, err = c.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "t"})
			} else {
				_, err = c.Publish(t.Context(), &mqtt.Publish{Topic: []byte("t"), QoS: qos})
			}
			if err == nil {
				t.Errorf("MQTT %v, QoS %d: acknowledged", v, qos)
			}
		}
		_, err := p.cleanClient(mqttc.Options{ClientID: "c", Version: v, Will: &mqtt.Will{Topic: "t"}})
		if _, refused := errors.AsType[*mqttc.RefusedError](err); err == nil || refused {
			t.Errorf("MQTT %v with a will: %v", v, err)
		}
	}
	if n := clustertest.Counter(t, p.cfg.Registerer, "flotilla_publish_refused_total", "authorizer_unavailable"); n != 6 {
		t.Errorf("%v refusals are counted", n)
	}
}

func TestAuthorizerOutageHoldsMessages(t *testing.T) {
	for name, outage := range map[string]authorizer.Result{"fails": authorizer.Unknown, "hangs": hangs} {
		t.Run(name, func(t *testing.T) {
			p := newPlatform(t, time.Hour)
			p.must(p.n.CreateStream(t.Context(), view.NewStream{Name: "s", Filter: "a/1"}))
			inboxes := map[string]*clustertest.Inbox{"clean": {}, "resumed": {}}
			for name, filter := range map[string]string{"plain": "a/+", "share": "$share/g/a/1", "stream": "$stream/s"} {
				_, inboxes[name] = p.subscriber("ann."+name, filter)
			}
			clean, err := p.cleanClient(mqttc.Options{ClientID: "clean", OnMessage: inboxes["clean"].OnMessage})
			p.must(clean, err)
			clustertest.Subscribe(t, clean, "a/1", 1)
			clustertest.Subscribe(t, clean, "live", 0)
			away, _ := p.subscriber("ann.away", "+/1")
			p.disconnect(away, "ann.away")

			p.answer("", outage)
			p.clear()
			clustertest.Publish(t, p.staff, "a/1", "x", 1)
			p.dial("ann.away", mqttc.Options{OnMessage: inboxes["resumed"].OnMessage})
			p.answer("live", authorizer.Unknown) // a request that hangs ends with its timeout
			p.until("the failed request", func() bool { return p.failed("clean", "live") })
			clustertest.Publish(t, p.staff, "live", "lost", 0)
			p.until("the QoS 0 message to be counted", func() bool { return p.dropped("authorizer_unavailable") == 1 })
			for _, got := range inboxes {
				got.WaitFor(t)
			}
			p.answer("", authorizer.Allow)
			clustertest.Publish(t, p.staff, "a/1", "y", 1)
			for _, got := range inboxes {
				got.WaitFor(t, "a/1=x", "a/1=y")
			}
		})
	}
}

func TestAuthorizerRevokes(t *testing.T) {
	for name, ttl := range map[string]time.Duration{"cleared": time.Hour, "expired": time.Second} {
		t.Run(name, func(t *testing.T) {
			p := newPlatform(t, ttl)
			clustertest.Subscribe(t, p.staff, "will/+", 1)
			ann, got := p.subscriber("ann", "a/#")
			clustertest.Subscribe(t, ann, "end", 1)
			revoked := p.dial("ann.1", mqttc.Options{Will: &mqtt.Will{Topic: "will/revoked", QoS: 1}})
			kept := p.dial("ann.2", mqttc.Options{Will: &mqtt.Will{Topic: "will/kept", QoS: 1}})
			p.answer("a/#", authorizer.Deny)
			p.answer("will/revoked", authorizer.Deny)
			if name == "cleared" {
				p.clear()
				clustertest.Publish(t, p.staff, "a/1", "x", 1)
			}
			p.until("the revocation", func() bool { return len(p.inEffect("ann")) == 1 && revoked.Err() != nil })
			clustertest.Publish(t, p.staff, "end", "", 1)
			got.WaitFor(t, "end=")
			p.disconnect(revoked, "ann.1")
			p.answer("", authorizer.Unknown)
			_ = kept.Close()
			p.seen.WaitFor(t, "will/kept=")
		})
	}
}

func TestSubscriptionReturnsWhenTheAuthorizerAllowsItAgain(t *testing.T) {
	p := newPlatform(t, time.Hour)
	_, got := p.subscriber("ann", "a/#")
	p.answer("a/#", authorizer.Deny)
	p.clear()
	p.until("the suspension", func() bool { return len(p.inEffect("ann")) == 0 })
	clustertest.Publish(t, p.staff, "a/1", "x", 1)
	p.answer("a/#", authorizer.Allow)
	p.clear()
	got.WaitFor(t, "a/1=x")
}

func TestAuthorizerTakesOverFromARule(t *testing.T) {
	p := newPlatform(t, time.Hour)
	p.setRules("deny", view.Rule{Allow: "subscribe", Topics: []string{"a/#"}})
	_, got := p.subscriber("ann", "a/+")
	p.setRules("deny")
	clustertest.Publish(t, p.staff, "a/1", "x", 1)
	got.WaitFor(t, "a/1=x")
	if asked := fmt.Sprint(p.requests()); asked != "[a/+]" {
		t.Error("requests:", asked)
	}
}

func TestAuthorizerDecidesForAnOfflineSession(t *testing.T) {
	p := newPlatform(t, time.Hour)
	ann, _ := p.subscriber("ann", "a/#")
	p.disconnect(ann, "ann")
	clustertest.Publish(t, p.staff, "a/1", "x", 1)
	p.answer("a/#", authorizer.Deny)
	p.clear()
	if _, err := p.n.AddSubscription(t.Context(), "ann", view.NewSubscription{Filter: "a/#"}, "test"); err == nil {
		t.Error("an operator has added a denied subscription")
	}
	p.must(p.n.AddSubscription(t.Context(), "ann", view.NewSubscription{Filter: "end", QoS: 1}, "test"))
	clustertest.Publish(t, p.staff, "end", "", 1)
	var got clustertest.Inbox
	p.dial("ann", mqttc.Options{OnMessage: got.OnMessage})
	got.WaitFor(t, "end=")
}

func TestAuthorizerDoesNotBlockPublishesWithoutConnection(t *testing.T) {
	p := newPlatform(t, time.Hour)
	publish := func() error {
		meta := session.Meta{Transport: "sn", Peer: &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)}}
		return p.n.Gateway.Server().PublishUnconnected(t.Context(), meta, session.UnconnectedPublish{Topic: "ab"})
	}
	p.answer("ab", hangs)
	if err := publish(); err == nil || !strings.Contains(err.Error(), "authorizer") {
		t.Error(err)
	}
	p.answer("ab", authorizer.Allow)
	p.until("an accepted publish", func() bool { return publish() == nil })
}
