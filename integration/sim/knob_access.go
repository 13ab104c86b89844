package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const admitted, refused = "admitted", "refused"

// accessKnobs are rules, users, bans, tenants and their limits.
func accessKnobs() []*knob {
	rights := []string{admitted, refused}
	return []*knob{
		{key: "rule for publishers", values: rights, percent: 30, group: "rules",
			prepare: func(o *operator) error { return o.replaceRules() },
			set:     setRule(view.Rule{Deny: "publish", Topics: []string{"guarded"}}),
			probe:   publishes(mqtt.NotAuthorized, refused, admitted, mqtt.Publish{Topic: []byte("guarded")})},
		{key: "rule for workers", values: rights, percent: 40, group: "rules", prepare: preparePayroll, probe: probePayroll,
			set: setRule(view.Rule{Deny: "subscribe", Users: []string{payrollUser}, Topics: []string{"payroll/secret/#"}})},
		{key: "disabled user", values: rights, percent: 15, probe: logsIn("ann"),
			prepare: func(o *operator) error { return o.ensureUser("ann") },
			set: func(o *operator, value string) error {
				return o.call("PATCH /users/{id}", func(ctx context.Context, n *cluster.Node) error {
					return errorOf(n.Access.ChangeUser(ctx, "ann", view.UserChange{Disabled: new(value == refused)}))
				})
			}},
		{key: "removed user", values: rights, percent: 15, probe: logsIn("bob"), set: setUser,
			prepare: func(o *operator) error { return o.ensureUser("bob") }},
		{key: "ban", values: rights, percent: 15, probe: logsIn(""), set: setBan},
		{key: "suspended tenant", values: rights, percent: 15, probe: logsIn("rented:" + tenantUser),
			prepare: func(o *operator) error { return errorOf(o.ensureTenant("rented")) },
			set: func(o *operator, value string) error {
				return o.changeTenant("rented", view.TenantChange{Suspended: new(value == refused)})
			}},
		tenantLimit(command.DefaultTenant, &knob{key: "client.packet_size", values: []string{"16777216", "65536"}, percent: 12, group: "packet size", probe: announcedPacketSize}),
		tenantLimit(command.DefaultTenant, &knob{key: "quota.inbox_bytes", values: []string{"0", "1"}, percent: 12, harsh: true, group: "delayed"}),
		tenantLimit(command.DefaultTenant, &knob{key: "quota.retained_bytes", values: []string{"0", "1"}, percent: 12, harsh: true, group: "retained"}),
		tenantLimit(streamsTenant, &knob{key: "quota.messages", values: []string{"0", "4"}, percent: 80, needsStreams: true,
			hold: 8 * time.Second, load: addSensors, prepare: func(o *operator) error { return errorOf(o.ensureTenant(streamsTenant)) }}),
	}
}

func (o *operator) changeTenant(name string, c view.TenantChange) error {
	return o.call("PATCH /tenants/{id}", func(ctx context.Context, n *cluster.Node) error { return errorOf(n.Access.ChangeTenant(ctx, name, c)) })
}

// tenantLimit makes a knob change the tenant's limit of the same name.
func tenantLimit(tenant string, k *knob) *knob {
	k.set = func(o *operator, value string) error {
		n, err := strconv.ParseUint(value, 10, 64)
		if err != nil {
			return err
		}
		return o.changeTenant(tenant, view.TenantChange{Limits: map[string]uint64{k.key: n}})
	}
	return k
}

// addSensors adds clients that together exceed a low rate quota in the tenant of the streams.
func addSensors(l *Workload) {
	for i := range 24 {
		o := l.w.newOperator(fmt.Sprint("sensor-", i))
		l.repeat(func(int) {
			if mc, err := o.login(mqttc.Options{Username: streamsTenant + ":" + tenantUser, KeepAlive: time.Minute}); err == nil {
				for ended := either(mc.Done(), l.stop); o.pause(ended, 500*time.Millisecond, time.Second); {
					_, _ = mc.Send(context.Background(), &mqtt.Publish{Topic: []byte("sensor")}, 0) // a lost connection ends the loop
				}
				_ = mc.Close() // it never fails
			}
			o.pause(l.stop, time.Second, 3*time.Second)
		})
	}
}

// setRule returns a function that adds or removes a rule, in turns alone and by replacing all rules.
func setRule(rule view.Rule) func(*operator, string) error {
	turns := 0
	return func(o *operator, value string) error {
		switch turns++; {
		case turns%4 >= 2 && value == refused:
			return o.replaceRules(rule)
		case turns%4 >= 2:
			return o.replaceRules()
		case value == refused:
			return o.call("POST /acls", func(ctx context.Context, n *cluster.Node) error {
				return errorOf(n.Access.AddRule(ctx, view.NewRule{Rule: rule, First: true}, nil))
			})
		}
		return o.call("DELETE /acls/{id}", func(ctx context.Context, n *cluster.Node) error {
			list, err := n.Access.Rules(ctx, false)
			for _, r := range list.Rules {
				if r.Deny != "" && err == nil {
					_, err = n.Access.RemoveRule(ctx, r.ID, nil)
				}
			}
			return err
		})
	}
}

func setUser(o *operator, value string) error {
	if value == refused {
		return o.call("DELETE /users/{id}", func(ctx context.Context, n *cluster.Node) error {
			return unless(view.CodeNotFound, errorOf(n.Access.RemoveUser(ctx, "bob")))
		})
	}
	hash, err := passwordHash()
	if err != nil {
		return err
	}
	return o.call("POST /users/import", func(ctx context.Context, n *cluster.Node) error {
		return errorOf(n.Access.ImportUsers(ctx, view.UserImport{Users: []view.HashedUser{{Name: "bob", Hash: hash}}, Replace: true}))
	})
}

func setBan(o *operator, value string) error {
	const subject = "client:" + operatorName + "probe-ban"
	if value == refused {
		return o.call("POST /bans", func(ctx context.Context, n *cluster.Node) error {
			return errorOf(n.Access.AddBan(ctx, view.NewBan{Subject: subject}))
		})
	}
	return o.call("DELETE /bans/{id}", func(ctx context.Context, n *cluster.Node) error {
		return unless(view.CodeNotFound, errorOf(n.Access.RemoveBan(ctx, subject)))
	})
}

// logsIn returns a probe that connects as a user, or anonymously.
func logsIn(user string) func(*operator) string {
	return func(o *operator) string {
		err := o.visit(mqttc.Options{Username: user}, func(context.Context, *mqttc.Client) error { return nil })
		if refusal, ok := errors.AsType[*mqttc.RefusedError](err); ok {
			return choose(slices.Contains([]mqtt.ReasonCode{mqtt.BadUserNameOrPassword, mqtt.NotAuthorized, mqtt.Banned}, refusal.Code), refused, "")
		}
		return choose(err == nil, admitted, "")
	}
}

// The user payrollUser works for the queue payrollQueue, and for the queue that takes its dead letters.
const (
	payrollUser               = "clerk"
	payrollQueue, failedQueue = operatorName + "payroll", operatorName + "failed"
	failedFilter              = "$dead/" + payrollQueue + "/#"
)

func preparePayroll(o *operator) error {
	return inOrder(
		func() error { return o.ensureUser(payrollUser) },
		func() error { return o.replaceRules() },
		func() error { return o.declare(failedQueue, failedFilter, view.QueueOptions{}) },
		func() error {
			return o.declare(payrollQueue, "payroll/#", view.QueueOptions{DeadLetterQueue: failedQueue})
		},
	)
}

// probePayroll publishes a job with a secret, and lets a worker reject it. If the worker gets it, as a job or as a dead
// letter, the rules have admitted that (I30).
func probePayroll(o *operator) (value string) {
	topic := fmt.Sprint("payroll/secret/", o.w.hist.now())
	got := make(chan struct{}, 1)
	opt := mqttc.Options{Username: payrollUser, ManualAck: true, OnMessage: func(mc *mqttc.Client, p *mqtt.Publish) {
		if strings.HasSuffix(string(p.Topic), topic) && len(got) == 0 {
			got <- struct{}{}
		}
		_ = mc.Ack(p.QoS, p.PacketID, mqtt.UnspecifiedError) // the job comes again after a lost connection
	}}
	_ = o.visit(opt, func(ctx context.Context, mc *mqttc.Client) error {
		_, err := mc.Subscribe(ctx, mqtt.SubscribeFilter{Filter: "$share/" + payrollQueue + "/payroll/#", QoS: 1},
			mqtt.SubscribeFilter{Filter: "$share/" + failedQueue + "/" + failedFilter, QoS: 1})
		if err == nil {
			_, err = mc.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), QoS: 1})
		}
		select {
		case <-got:
			value = admitted
		case <-mc.Done():
		case <-ctx.Done():
		}
		return err
	}) // a job that does not come proves nothing
	return value
}
