package sim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session/auth"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// operatorName starts the names of the operator's own clients, queues and streams.
	operatorName = "op-"
	// Each tenant has the user tenantUser, and all users have the same password.
	tenantUser, password = "app", "a-long-password"
	streamsTenant        = "works"
)

// passwordHash has the fewest iterations that the broker takes, because each node verifies it after each start.
var passwordHash = sync.OnceValues(func() (string, error) { return auth.Hash([]byte(password), 4096) })

// operator calls the admin API of random nodes, and connects clients to see the effect. One goroutine uses it. The
// history has none of its MQTT packets.
type operator struct {
	*client
	// tenant is the ID of the tenant in which its calls act.
	tenant string
}

func (w *World) newOperator(name string) *operator {
	return &operator{client: w.newClient(operatorName + name)}
}

var errNoAnswer = errors.New("the node has crashed during the request")

// call sends one request to a random node. route is that of the HTTP API which does the same, or "" for a read. Only
// errDead means that the request has certainly had no effect.
func (o *operator) call(route string, request func(context.Context, *cluster.Node) error) error {
	m := o.w.nodes[o.rng.IntN(len(o.w.nodes))]
	n := o.w.running(m)
	if n == nil {
		return errDead
	}
	ctx, cancel := context.WithTimeout(view.WithTenant(context.Background(), o.tenant), askLimit)
	defer cancel()
	err := request(ctx, n)
	if o.w.running(m) != n {
		err = errNoAnswer
	}
	if route != "" {
		o.w.opt.Log.Info(fmt.Sprintf("OPERATOR %s asks %s: %s: %v", o.name, m.id, route, err))
		if err == nil {
			o.w.confirmed.Store(route, true)
		}
	}
	return err
}

// must repeats a step until it succeeds, and fails the run if it never does.
func (o *operator) must(what string, step func() error) {
	if err := o.w.until(readyLimit, step); err != nil {
		o.w.Failf("I27: %s: %v", what, err)
	}
}

// inOrder runs steps until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// step returns a call for inOrder.
func (o *operator) step(route string, request func(context.Context, *cluster.Node) error) func() error {
	return func() error { return o.call(route, request) }
}

func errorOf[T any](_ T, err error) error { return err }

// unless returns nil for a refusal with a code, which says that there was nothing to do.
func unless(code string, err error) error {
	if refusal, ok := errors.AsType[*view.Refusal](err); ok && refusal.Code == code || code == view.CodeNotFound && errors.Is(err, view.ErrNotFound) {
		return nil
	}
	return err
}

// ensureUser creates a user unless it exists.
func (o *operator) ensureUser(name string) error {
	hash, err := passwordHash()
	if err != nil {
		return err
	}
	return o.call("POST /users", func(ctx context.Context, n *cluster.Node) error {
		return unless(view.CodeConflict, errorOf(n.Access.AddUser(ctx, view.NewUser{Name: name, UserChange: view.UserChange{Hash: hash}})))
	})
}

// ensureTenant creates a tenant whose user may do anything, unless it exists, and returns its ID. The operator's calls
// then act in it.
func (o *operator) ensureTenant(name string) (string, error) {
	err := inOrder(
		o.step("POST /tenants", func(ctx context.Context, n *cluster.Node) error {
			want := view.NewTenant{Name: name, TenantChange: view.TenantChange{Limits: map[string]uint64{"client.logins": 0}}}
			return unless(view.CodeConflict, errorOf(n.Access.AddTenant(view.WithTenant(ctx, ""), want)))
		}),
		o.step("", func(ctx context.Context, n *cluster.Node) error {
			if err := n.Access.CatchUp(ctx); err != nil {
				return err
			}
			t, err := n.Access.FindTenant(ctx, name)
			o.tenant = t.ID
			return err
		}),
		func() error { return o.ensureUser(tenantUser) },
		func() error { return o.replaceRules() },
	)
	return o.tenant, err
}

// replaceRules stores rules, and allows everything else.
func (o *operator) replaceRules(rules ...view.Rule) error {
	rules = append(rules, view.Rule{Allow: "all", Topics: []string{"#", "$SYS/#", "$stream/#", "$dead/#"}})
	return o.call("PUT /acls", func(ctx context.Context, n *cluster.Node) error {
		return errorOf(n.Access.ReplaceRules(ctx, view.RuleList{RuleOptions: view.RuleOptions{Default: "allow"}, Rules: rules}, nil))
	})
}

// login tries once to connect to a random node. The default is a clean session with the operator's name.
func (o *operator) login(opt mqttc.Options) (*mqttc.Client, error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialLimit)
	defer cancel()
	node := o.anyNode()
	opt.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		return o.w.Hub.Node("host-"+o.name).Dial(ctx, node+":1883")
	}
	if opt.ClientID == "" {
		opt.ClientID, opt.Clean = o.name, true
	}
	if opt.Username != "" {
		opt.Password = []byte(password)
	}
	return mqttc.Dial(ctx, opt)
}

// visit runs a function with a new connection.
func (o *operator) visit(opt mqttc.Options, use func(context.Context, *mqttc.Client) error) error {
	mc, err := o.login(opt)
	if err != nil {
		return err
	}
	defer mc.Close()
	ctx, cancel := context.WithTimeout(context.Background(), askLimit)
	defer cancel()
	return use(ctx, mc)
}

// publishCode sends one QoS 1 message, and returns the reason code of its PUBACK.
func (o *operator) publishCode(user string, p mqtt.Publish) (code mqtt.ReasonCode, err error) {
	p.QoS = 1
	err = o.visit(mqttc.Options{Username: user}, func(ctx context.Context, mc *mqttc.Client) error {
		ack, err := mc.Publish(ctx, &p)
		code = ack.Code
		return err
	})
	return code, err
}

// observed records that the cluster has treated the client according to a value since a time.
func (c *client) observed(key, value string, since int64) {
	c.w.rec.Add(checker.Event{
		Kind: checker.Observed, T: since, End: c.w.hist.now(), Client: c.name, Change: &checker.ChangeFields{Key: key, Value: value},
	})
}

func seconds[T uint16 | uint32](n T) string { return (time.Duration(n) * time.Second).String() }
