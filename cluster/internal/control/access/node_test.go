package access_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session/auth"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// md5OfSecret is a foreign hash of the password "secret".
const md5OfSecret = "$md5$suffix$$Xr4ilOzQ4PCOq3aQ0qbuaQ=="

// rig is one node whose clients log in as users of the cluster.
type rig struct {
	testing.TB
	n   *cluster.Node
	cfg cluster.Config
}

func newRig(t testing.TB, users ...string) *rig {
	r := &rig{TB: t, cfg: clustertest.Config(t, t.TempDir())}
	r.cfg.Settings.Shards, r.cfg.Logger = 2, zap.NewNop()
	r.cfg.Session.Authenticator = &auth.Chain{Backends: []auth.Backend{&auth.Builtin{}}}
	r.start()
	t.Cleanup(func() { clustertest.Stop(t, r.n) })
	r.add(users...)
	return r
}

func (r *rig) start() {
	r.n = clustertest.Start(r, r.cfg)
	clustertest.WaitReady(r, r.n)
}

func (r *rig) must(_ any, err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) until(what string, met func() bool) {
	r.Helper()
	clustertest.WaitFor(r, time.Minute, what, func() string {
		if met() {
			return ""
		}
		return "not yet"
	})
}

// add makes users in the group ops.
func (r *rig) add(names ...string) {
	in := view.UserImport{Groups: []string{"ops"}}
	for _, name := range names {
		in.Users = append(in.Users, view.HashedUser{Name: name, Hash: md5OfSecret})
	}
	r.must(r.n.Access.ImportUsers(r.Context(), in))
}

func (r *rig) remove(name string) {
	r.must(r.n.Access.RemoveUser(r.Context(), name))
	r.until("the end of "+name, func() bool { return r.n.Access.Roster().User("", name) == nil })
}

func (r *rig) rules(fallback string, rules ...view.Rule) {
	r.must(r.n.Access.ReplaceRules(r.Context(), view.RuleList{RuleOptions: view.RuleOptions{Default: fallback}, Rules: rules}, nil))
}

// dial connects a durable client. The name of its user is its id, up to a dot.
func (r *rig) dial(id string, o mqttc.Options) *mqttc.Client {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	o.URL, o.ClientID, o.Password, o.SessionExpiry = cmp.Or(o.URL, r.n.Addrs().MQTT), id, []byte("secret"), 7200
	o.Username, _, _ = strings.Cut(id, ".")
	c, err := clustertest.Connect(ctx, r, o)
	r.must(c, err)
	r.Cleanup(func() { _ = c.Close() })
	return c
}

// The wills wait in their shards while each right goes in another way.
func TestWillsFollowRights_I30(t *testing.T) { clustertest.Simulate(t, testWillsFollowRights) }

func testWillsFollowRights(t *testing.T) {
	users := []string{"denied", "ungrouped", "disabled", "removed", "allowed"}
	r, ctx := newRig(t, users...), t.Context()
	open := view.Rule{Allow: "all", Users: []string{"removed"}, Groups: []string{"ops"}, Topics: []string{"will"}}
	r.rules("deny", open)
	var got clustertest.Inbox
	clustertest.Subscribe(t, r.dial("allowed.witness", mqttc.Options{OnMessage: got.OnMessage}), "will", 1)
	for _, name := range users {
		_ = r.dial(name, mqttc.Options{Will: &mqtt.Will{Topic: "will", Payload: []byte(name), QoS: 1, Delay: 3600}}).Close()
		r.until("the end of a connection", func() bool { s, ok, _ := r.n.Session(ctx, name, false); return ok && !s.Connected })
	}
	r.rules("deny", view.Rule{Deny: "publish", Users: []string{"denied"}, Topics: []string{"#"}}, open)
	r.must(r.n.Access.ChangeUser(ctx, "ungrouped", view.UserChange{Groups: &[]string{}}))
	r.must(r.n.Access.ChangeUser(ctx, "disabled", view.UserChange{Disabled: new(true)}))
	r.remove("removed")
	for _, name := range users {
		r.must(r.n.EndSession(ctx, name))
		for _, lead := range r.n.Groups.LedShards() {
			r.until("the will to be judged", func() bool { _, wills := lead.State.OfUser("", name, 0); return !wills })
		}
	}
	got.WaitFor(t, "will=allowed")
}

func TestRemovalEndsSessions(t *testing.T) { clustertest.Simulate(t, testRemovalEndsSessions) }

func testRemovalEndsSessions(t *testing.T) {
	r := newRig(t, "ann", "bob")
	ids := []string{"ann.1", "ann.2", "ann.3", "ann.4", "bob"}
	for _, id := range ids {
		if c := r.dial(id, mqttc.Options{}); id != "ann.1" {
			_ = c.Close()
		}
	}
	r.remove("ann")
	r.add("ann")
	for _, id := range ids {
		if present := r.dial(id, mqttc.Options{}).SessionPresent(); present != (id == "bob") {
			t.Errorf("%s: session present %v", id, present)
		}
	}
	r.until("the login to replace the hash", func() bool { return !auth.Foreign(r.n.Access.Roster().User("", "bob").Hash) })
}

// ann's window is full, so a message of the share waits in her inbox when her right goes.
func TestShareGetsBackWhatAMemberHeld_I30(t *testing.T) {
	t.Parallel()
	for name, denied := range map[string]string{"topic": "work", "name": "$share/g/#"} {
		clustertest.SimulateSubtest(t, name+" denied, it acknowledges", func(t *testing.T) { shareGetsBack(t, denied, false) })
		clustertest.SimulateSubtest(t, name+" denied, it connects again", func(t *testing.T) { shareGetsBack(t, denied, true) })
	}
}

func shareGetsBack(t *testing.T, denied string, reconnects bool) {
	r := newRig(t, "ann", "bob")
	ids := make(chan uint16, 4)
	ann := r.dial("ann", mqttc.Options{
		ReceiveMaximum: 2, ManualAck: true, OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { ids <- p.PacketID },
	})
	var got clustertest.Inbox
	bob := r.dial("bob", mqttc.Options{OnMessage: got.OnMessage})
	clustertest.Subscribe(t, ann, "own", 1)
	clustertest.Subscribe(t, ann, "$share/g/work", 1)
	for _, topic := range []string{"own", "own", "own", "work"} {
		clustertest.Publish(t, bob, topic, "x", 1)
	}
	session := func() view.Session { s, _, _ := r.n.Session(t.Context(), "ann", false); return s }
	r.until("a full window", func() bool { return len(ids) == 2 && session().InboxDepth == 4 })
	r.must(nil, ann.Ack(1, <-ids, mqtt.Success)) // from now on the shard takes all four for perhaps sent
	r.until("the acknowledgement", func() bool { return len(ids) == 2 && session().InboxDepth == 3 })
	clustertest.Subscribe(t, bob, "$share/g/work", 1)
	r.rules("allow", view.Rule{Deny: "all", Users: []string{"ann"}, Topics: []string{denied}})
	if reconnects {
		r.until("the end of the filter", func() bool { return len(r.inEffect("ann")) == 1 })
		r.dial("ann", mqttc.Options{})
	} else {
		r.must(nil, ann.Ack(1, <-ids, mqtt.Success))
	}
	got.WaitFor(t, "work=x")
}

func names(n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprint("device-", i))
	}
	return list
}

func ruleForEach(users []string) (rules []view.Rule) {
	for _, name := range users {
		rules = append(rules, view.Rule{Allow: "all", Users: []string{name}, Topics: []string{"plant/" + name + "/#"}})
	}
	return rules
}

func TestBackupHoldsUsersAndRules(t *testing.T) {
	clustertest.Simulate(t, testBackupHoldsUsersAndRules)
}

func testBackupHoldsUsersAndRules(t *testing.T) {
	users := names(2000) // more than one command takes
	from, to := newRig(t, users...), newRig(t)
	from.rules("deny", ruleForEach(users)...)
	to.rules("allow", view.Rule{Allow: "all", Topics: []string{"#"}})
	var b bytes.Buffer
	from.must(nil, from.n.Backup(t.Context(), &b, func(view.BackupInfo) error { return nil }))
	op, err := to.n.Restore(t.Context(), &b, int64(b.Len()))
	to.must(op, err)
	clustertest.WaitOperation(t, to.n, op.ID, "done")
	clustertest.Stop(t, to.n)
	to.start()
	c := to.dial("device-1999", mqttc.Options{})
	codes, err := c.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "plant/device-1999/x"}, mqtt.SubscribeFilter{Filter: "x"})
	if !slices.Equal(codes, []mqtt.ReasonCode{0, mqtt.NotAuthorized}) || to.n.Access.Roster().UserCount() != len(users) {
		t.Errorf("%v, %v, %d users", codes, err, to.n.Access.Roster().UserCount())
	}
}
