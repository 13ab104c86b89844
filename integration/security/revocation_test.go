package security

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestRevocation_I32 takes rights away on three nodes under load, also while a node is killed (F28) or paused
// (F29). From the moment when the command returns, no node accepts or delivers anything that the right
// covered. `make revocation` runs the full form.
func TestRevocation_I32(t *testing.T) {
	harness.Long(t)
	revokeUnderLoad(t)
}

// BenchmarkRevocation reports the fraction of their intended rate at which other clients can publish during the
// revocations. The target is 0.95.
func BenchmarkRevocation(b *testing.B) {
	harness.FullOnly(b)
	for b.Loop() {
		held := revokeUnderLoad(b)
		if b.ReportMetric(held, "rate-ratio"); held < 0.95 {
			b.Errorf("the other clients held only %.2f of their rate", held)
		}
	}
}

// revokeUnderLoad returns the fraction of its rate that the load held in its slowest phase.
func revokeUnderLoad(t testing.TB) float64 {
	held := 1.0
	r := &revoker{TB: t, rnd: rand.New(rand.NewPCG(harness.Seed(t), 0))}
	// A round with a fault lasts for an election and a lease, so both shrink with this knob.
	lease := time.Duration(harness.EnvInt(t, "FLOTILLA_REVOKE_LEASE_MS", 5000)) * time.Millisecond
	planted := []string{"FLOTILLA_PLANTED=" + os.Getenv("FLOTILLA_PLANTED")} // for FLOTILLA_TAGS=planted
	r.c = harness.Start(t, harness.Options{Nodes: 3, Env: planted, Flags: []string{
		"--set", "auth.chain=[{type: builtin}]", "--set", fmt.Sprint("raft.heartbeat=", (lease-time.Second)/4),
		"--set", fmt.Sprint("settings.lease.lost_after=", lease),
		"--set", fmt.Sprint("settings.lease.renew=", lease/5),
	}})
	r.at = r.c.Nodes[0]
	r.password = r.command("user", "add", "staff", "--generate")
	clients := harness.Sized(t, "FLOTILLA_REVOKE_CLIENTS", 60, 1000)
	l := startLoad(t, r.c.Nodes, r.password, clients, 2*clients)
	for i, rounds := range []int{
		harness.Sized(t, "FLOTILLA_REVOKE_ROUNDS", 5, 200), harness.Sized(t, "FLOTILLA_REVOKE_FAULTS", 0, 50),
	} {
		if rounds == 0 {
			continue
		}
		f := l.during(func() {
			for n := 0; n < rounds && !t.Failed(); n++ {
				l.awaitClients(t)
				r.round(fmt.Sprintf("u%d-%d", i, n), n, i == 1)
			}
		})
		t.Logf("%d rounds, faults %v: the command took %v; %v", rounds, i == 1, r.took.Take(), f)
		held = min(held, f.offered/float64(2*clients))
	}
	l.stop()
	r.c.WaitAgreement(t, harness.Patience)
	harness.Healthy(t, r.c)
	return held
}

type revoker struct {
	testing.TB
	c        *harness.Cluster
	at       *harness.Node     // takes the commands, and is not hurt in this round
	history  *checker.Recorder // of this round
	rnd      *rand.Rand
	password string // of staff, who may do everything
	took     harness.Delays
}

// command repeats a command while the cluster has no leader. A repetition may find its work done.
func (r *revoker) command(args ...string) (out string) {
	r.Helper()
	again := false
	harness.Wait(r, harness.Patience, fmt.Sprint(args), func(context.Context) error {
		var code int
		line := args
		if args[1] != "ls" && args[1] != "clear-cache" {
			line = append(slices.Clone(args), "--yes")
		}
		if out, code = harness.Command(r, r.at, line...); code == 0 {
			return nil
		}
		if again && strings.Contains(out, "not-found") {
			args = []string{"acl", "apply", "--default", "deny"} // changes nothing, and waits for all nodes
		}
		if again && strings.Contains(out, "already exists") {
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

func (r *revoker) party(node *harness.Node, id, user, password string, filters ...string) *party {
	return &party{history: r.history, node: node, qos: 1, filters: filters, opt: mqttc.Options{
		ClientID: id, Username: user, Password: []byte(password), SessionExpiry: 600,
	}}
}

// with calls fn until it succeeds. It connects the party whenever that has no connection.
func (r *revoker) with(p *party, what string, fn func(context.Context) error) {
	r.Helper()
	harness.Wait(r, harness.Patience, p.opt.ClientID+": "+what, func(ctx context.Context) error {
		if p.Client == nil || p.Err() != nil {
			if err := p.connect(ctx); err != nil {
				return err
			}
		}
		return fn(ctx)
	})
}

func (r *revoker) send(p *party, topic, word string, retain bool) {
	r.Helper()
	r.with(p, "publish to "+topic, func(ctx context.Context) error {
		return p.publish(ctx, topic, word, retain)
	})
}

// round gives a user a right, sees it work on each node, and takes it away. The user's name is also that of
// its group, and the first level of its topics.
func (r *revoker) round(user string, n int, fault bool) {
	order := r.rnd.Perm(3)
	r.at, r.history = r.c.Nodes[order[0]], checker.NewRecorder()
	hurt, share := r.c.Nodes[order[1]], "$share/g/"+user+"/work"
	password := r.command("user", "add", user, "--generate", "--group", user)
	rule := r.grant(user)
	staff := r.party(r.at, user+"-staff", "staff", r.password, user+"/up", share)
	r.send(staff, user+"/kept", "retained", true)
	absent := r.party(r.c.Nodes[order[2]], user+"-absent", user, password, user+"/down", "fence/"+user)
	r.with(absent, "a session", func(ctx context.Context) error { return absent.Disconnect(ctx, 0) })
	var victims []*party
	for _, node := range r.c.Nodes {
		v := r.party(node, user+node.ID, user, password, user+"/down", share, "fence/"+user)
		// The delay keeps the will until the test ends the session, whenever the connection is lost.
		v.qos, v.opt.Will = byte(r.rnd.IntN(3)), &mqtt.Will{Topic: user + "/up", QoS: 1, Delay: 600}
		if r.rnd.IntN(3) == 0 {
			v.opt.SessionExpiry, v.opt.Will = 0, nil
		}
		r.send(v, user+"/up", "allowed", false)
		r.with(v, "a delivery", func(context.Context) error {
			r.send(staff, user+"/down", "allowed", false)
			return testkit.True(v.has("allowed"))
		})
		victims = append(victims, v)
	}
	if fault {
		r.history.Add(checker.Event{Kind: checker.Fault, Node: hurt.ID, Err: []string{"F29", "F28"}[n%2]})
		if err := []func() error{hurt.Pause, hurt.Kill}[n%2](); err != nil {
			r.Fatal(err)
		}
	}
	revoke := checker.Event{Kind: checker.Revoke, T: r.history.Now(), User: user, Topic: user + "/#"}
	r.command([][]string{
		{"acl", "rm", rule},
		{"user", "set", user, "--disable"},
		{"acl", "add", "--first", fmt.Sprintf(`{deny: all, users: %s, topics: "%[1]s/#"}`, user)},
		{"user", "set", user, "--no-groups"},
		{"user", "rm", user},
	}[n%5]...)
	revoke.End = r.history.Now()
	r.history.Add(revoke)
	r.took.Add(time.Duration(revoke.End - revoke.T))
	r.probe(user, staff, absent, victims, hurt)
	report := checker.CheckRights(r.history.Events(), 0)
	if !report.OK() || report.Forbidden != 2*len(victims) {
		r.Errorf("%s, %d forbidden attempts: %v", user, report.Forbidden, report.Violations)
	}
	r.c.StartAll(r)
}

// probe tries all that the right has covered. A paused node finds the attempts in its sockets when it wakes.
func (r *revoker) probe(user string, staff, absent *party, victims []*party, hurt *harness.Node) {
	ctx, cancel := context.WithTimeout(r.Context(), 2*harness.Patience)
	defer cancel()
	var tries sync.WaitGroup
	for _, v := range victims {
		tries.Go(func() { // the history has the outcomes
			_ = v.publish(ctx, user+"/up", "forbidden", false)
			_ = v.subscribe(ctx, user+"/kept")
		})
	}
	absent.filters = nil
	tries.Go(func() { _ = absent.connect(ctx) }) // messages wait in its inbox
	r.send(staff, user+"/down", "forbidden", false)
	for i := range 4 {
		r.send(staff, user+"/work", fmt.Sprint("work-", i), false)
	}
	if hurt.Paused() {
		r.history.Add(checker.Event{Kind: checker.Fault, Node: hurt.ID, Err: "resume", Healed: true})
		if err := hurt.Resume(); err != nil {
			r.Error(err)
		}
	}
	tries.Wait()
	for _, v := range append(victims, absent) {
		r.with(staff, "a fence", func(context.Context) error {
			r.send(staff, "fence/"+user, "fence", false)
			return testkit.True(v.has("fence") || v.Err() != nil)
		})
		_ = v.Close()
		harness.Command(r, r.at, "session", "rm", v.ClientID(), "--yes") // it may have ended already
	}
	r.send(staff, user+"/up", "fence", false)
	for _, word := range []string{"work-0", "work-1", "work-2", "work-3", "fence"} {
		r.with(staff, word, func(context.Context) error { return testkit.True(staff.has(word)) })
	}
	_ = staff.Close()
}
