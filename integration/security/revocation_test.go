package security

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestRevocation_I30 takes rights away on three nodes under load. From the moment when the command returns,
// no node accepts or delivers anything that the right covered. `make revocation` runs the full form.
func TestRevocation_I30(t *testing.T) {
	harness.Long(t)
	r := &revoker{T: t, rnd: rand.New(rand.NewPCG(harness.Seed(t), 0))}
	r.c = harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--set", "auth.chain=[{type: builtin}]"}})
	r.at = r.c.Nodes[0]
	r.password = r.command("user", "add", "staff", "--generate")
	ctx, stop := context.WithCancel(t.Context())
	defer r.wg.Wait()
	defer stop()
	r.load(ctx, harness.Sized(t, "FLOTILLA_REVOKE_CLIENTS", 60, 1000))
	calm, hurt := harness.Sized(t, "FLOTILLA_REVOKE_ROUNDS", 5, 200), harness.Sized(t, "FLOTILLA_REVOKE_FAULTS", 0, 50)
	for i, rounds := range []int{calm, hurt} {
		began, before := time.Now(), r.delivered.Load()
		for n := 0; n < rounds && !t.Failed(); n++ {
			r.round(fmt.Sprintf("u%d-%d", i, n), n, i == 1)
		}
		if rounds > 0 {
			t.Logf("%d rounds, faults %v, %.0f messages/s, load %.1f: the command took %v", rounds, i == 1,
				float64(r.delivered.Load()-before)/time.Since(began).Seconds(), harness.Load(), r.took.Take())
		}
	}
	stop()
	r.wg.Wait()
	r.c.WaitAgreement(t, harness.Patience)
	harness.Healthy(t, r.c)
}

type revoker struct {
	*testing.T
	c         *harness.Cluster
	at        *harness.Node // takes the commands, and is not hurt in this round
	rnd       *rand.Rand
	password  string // of staff, who may do everything
	wg        sync.WaitGroup
	delivered atomic.Int64
	took      harness.Delays
}

// command repeats a command while the cluster has no leader. A repetition may find its work done.
func (r *revoker) command(args ...string) (out string) {
	r.Helper()
	again := false
	harness.Wait(r, harness.Patience, fmt.Sprint(args), func(context.Context) error {
		var code int
		if out, code = harness.Command(r, r.at, args...); code == 0 {
			return nil
		}
		if again && strings.Contains(out, "not-found") {
			args = []string{"acl", "apply", "--default", "deny"} // changes nothing, and waits for all nodes
		}
		if again && strings.Contains(out, "there is a user") {
			args[1] = "set"
		}
		again = true
		return errors.New(out)
	})
	return strings.TrimSpace(out)
}

// grant makes the rules of a round, and returns the id of the one for its group.
func (r *revoker) grant(group string) string {
	file := filepath.Join(r.c.Dir, "acl.yaml")
	rules := fmt.Sprintf(`rules: [{allow: all, groups: %s, topics: "%[1]s/#"},
  {allow: all, users: staff, topics: "#"}, {allow: subscribe, topics: "fence/#"}]`, group)
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
		r.Fatal(err)
	}
	r.command("acl", "apply", file, "--default", "deny")
	return strings.Fields(r.command("acl", "ls", "-o", "name"))[0]
}

// subscribed connects a client that has all of the filters.
func subscribed(ctx context.Context, o mqttc.Options, qos byte, filters ...string) (*mqttc.Client, error) {
	c, err := mqttc.Dial(ctx, o)
	if err != nil {
		return nil, err
	}
	for _, f := range filters {
		if codes, err := c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: f, QoS: qos}); err != nil || codes[0].Failed() {
			return nil, errors.Join(fmt.Errorf("%s: %v", f, codes), err, c.Close())
		}
	}
	return c, nil
}

// load keeps clients connected, each of which sends two messages a second to its neighbour.
func (r *revoker) load(ctx context.Context, clients int) {
	for i := range clients {
		o := mqttc.Options{
			URL: r.c.Nodes[i%3].MQTTAddr(), ClientID: fmt.Sprint("load-", i), Clean: true, Username: "staff",
			Password: []byte(r.password), OnMessage: func(*mqttc.Client, *mqtt.Publish) { r.delivered.Add(1) },
		}
		r.wg.Go(func() {
			harness.Pause(ctx, rand.N(500*time.Millisecond))
			for tick := time.Tick(500 * time.Millisecond); ctx.Err() == nil; <-tick {
				c, err := subscribed(ctx, o, 1, fmt.Sprint("load/", i))
				if _, refused := errors.AsType[*mqttc.RefusedError](err); refused {
					r.Errorf("%s has all rights: %v", o.ClientID, err)
				}
				for ; err == nil && ctx.Err() == nil; <-tick {
					_, err = c.Send(ctx, &mqtt.Publish{Topic: fmt.Append(nil, "load/", (i+1)%clients), QoS: 1}, 0)
				}
				if c != nil {
					_ = c.Close()
				}
			}
		})
	}
	harness.Wait(r, harness.Patience, "the load", func(context.Context) error { return unless(r.delivered.Load() > int64(2*clients)) })
}

func unless(met bool) error {
	if met {
		return nil
	}
	return errors.New("not yet")
}

// party is a client that remembers the payloads which it got.
type party struct {
	*mqttc.Client
	opt     mqttc.Options
	qos     byte
	filters []string
	got     sync.Map
}

func (p *party) has(payload string) bool { _, ok := p.got.Load(payload); return ok }

// with calls fn until it succeeds. It connects the party whenever that has no connection.
func (r *revoker) with(p *party, what string, fn func(context.Context) error) {
	r.Helper()
	p.opt.OnMessage = func(_ *mqttc.Client, m *mqtt.Publish) { p.got.Store(string(m.Payload), true) }
	harness.Wait(r, harness.Patience, p.opt.ClientID+": "+what, func(ctx context.Context) (err error) {
		if p.Client == nil || p.Err() != nil {
			if p.Client, err = subscribed(ctx, p.opt, p.qos, p.filters...); err != nil {
				return err
			}
		}
		return fn(ctx)
	})
}

func (r *revoker) send(p *party, topic, payload string, retain bool) {
	r.Helper()
	r.with(p, "publish to "+topic, func(ctx context.Context) error {
		ack, err := p.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, Retain: retain})
		return errors.Join(err, unless(!ack.Code.Failed()))
	})
}

// round gives a user a right, sees it work on each node, and takes it away. The user's name is also that of
// its group, and the first level of its topics.
func (r *revoker) round(user string, n int, fault bool) {
	order := r.rnd.Perm(3)
	r.at = r.c.Nodes[order[0]]
	hurt, share := r.c.Nodes[order[1]], "$share/g/"+user+"/work"
	password := r.command("user", "add", user, "--generate", "--group", user)
	rule := r.grant(user)
	staff := &party{qos: 1, filters: []string{user + "/up", share}, opt: mqttc.Options{
		URL: r.at.MQTTAddr(), ClientID: user + "-staff", Username: "staff", Password: []byte(r.password), SessionExpiry: 600,
	}}
	r.send(staff, user+"/kept", "forbidden retained", true)
	var victims []*party
	for _, node := range r.c.Nodes {
		v := &party{qos: byte(r.rnd.IntN(3)), filters: []string{user + "/down", share, "fence/" + user}, opt: mqttc.Options{
			URL: node.MQTTAddr(), ClientID: user + node.ID, Username: user, Password: []byte(password), SessionExpiry: 600,
			// The delay keeps the will until the test ends the session, whenever the connection is lost.
			Will: &mqtt.Will{Topic: user + "/up", Payload: []byte("forbidden will"), QoS: 1, Delay: 600},
		}}
		if r.rnd.IntN(3) == 0 {
			v.opt.SessionExpiry, v.opt.Will = 0, nil
		}
		r.send(v, user+"/up", "allowed", false)
		r.with(v, "a delivery", func(context.Context) error {
			r.send(staff, user+"/down", "allowed", false)
			return unless(v.has("allowed"))
		})
		victims = append(victims, v)
	}
	if fault {
		if err := []func() error{hurt.Pause, hurt.Kill}[n%2](); err != nil {
			r.Fatal(err)
		}
	}
	began := time.Now()
	r.command([][]string{
		{"acl", "rm", rule},
		{"user", "set", user, "--disable"},
		{"acl", "add", "--first", fmt.Sprintf(`{deny: all, users: %s, topics: "%[1]s/#"}`, user)},
		{"user", "set", user, "--no-groups"},
		{"user", "rm", user},
	}[n%5]...)
	r.took.Add(time.Since(began))
	r.probe(user, staff, victims, hurt)
	r.c.StartAll(r)
}

// probe tries all that the right has covered. A paused node finds the attempts in its sockets when it wakes.
func (r *revoker) probe(user string, staff *party, victims []*party, hurt *harness.Node) {
	ctx, cancel := context.WithTimeout(r.Context(), 2*harness.Patience)
	defer cancel()
	var tries sync.WaitGroup
	for _, v := range victims {
		tries.Go(func() {
			ack, err := v.Publish(ctx, &mqtt.Publish{Topic: []byte(user + "/up"), Payload: []byte("forbidden publish"), QoS: 1})
			if err == nil && !ack.Code.Failed() {
				r.Errorf("I30: a publish of %s is accepted", v.ClientID())
			}
			_, _ = v.Subscribe(ctx, mqtt.SubscribeFilter{Filter: user + "/kept", QoS: 1})
		})
	}
	r.send(staff, user+"/down", "forbidden delivery", false)
	for i := range 4 {
		r.send(staff, user+"/work", fmt.Sprint("work ", i), false)
	}
	if hurt.Paused() {
		if err := hurt.Resume(); err != nil {
			r.Error(err)
		}
	}
	tries.Wait()
	for _, v := range victims {
		r.with(staff, "a fence", func(context.Context) error {
			r.send(staff, "fence/"+user, "fence", false)
			return unless(v.has("fence") || v.Err() != nil)
		})
		_ = v.Close()
		harness.Command(r, r.at, "session", "rm", v.ClientID()) // it may have ended already
	}
	r.send(staff, user+"/up", "fence", false)
	for _, payload := range []string{"work 0", "work 1", "work 2", "work 3", "fence"} {
		r.with(staff, payload, func(context.Context) error { return unless(staff.has(payload)) })
	}
	_ = staff.Close()
	for _, p := range append(victims, staff) {
		for payload := range p.got.Range {
			if text := payload.(string); strings.HasPrefix(text, "forbidden") || p != staff && strings.HasPrefix(text, "work") {
				r.Errorf("I30: %s got %q", p.ClientID(), text)
			}
		}
	}
}
