package sim

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/session/acl"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const aclFile = `rules:
  - {deny: publish, topics: ["file/closed"]}
  - {deny: subscribe, topics: ["file/secret"]}
  - {allow: all, topics: ["#", "$SYS/#", "$stream/#", "$share/#"]}
`

// useACLFile gives a node its ACL file.
func (w *World) useACLFile(cfg *cluster.Config) {
	path := filepath.Join(w.tb.TempDir(), "acl.yaml")
	written := os.WriteFile(path, []byte(aclFile), 0o600)
	file, err := acl.Open(path, false)
	if err != nil {
		w.Failf("the ACL file: %v", errors.Join(written, err))
		return
	}
	cfg.Session.Authorizer = file
}

func addACLFile(l *Workload) { l.addDenied("file") }

// addACLRules stores rules in the cluster, and replaces them during the faults. The nodes then check every
// subscription and will again, which must not affect those that stay permitted.
func addACLRules(l *Workload) {
	c := l.w.newClient("acl-operator")
	replace := func(round int) {
		c.administer("replace the ACL rules", func(ctx context.Context, n *cluster.Node) error {
			_, err := n.Access.ReplaceRules(ctx, view.RuleList{RuleOptions: view.RuleOptions{Default: "allow"}, Rules: []view.Rule{
				{Deny: "all", Topics: []string{topicName("unused", round)}},
				{Deny: "publish", Topics: []string{"rules/closed"}},
				{Deny: "subscribe", Topics: []string{"rules/secret"}},
				{Allow: "all", Topics: []string{"$SYS/#", "$stream/#"}},
			}}, nil)
			return err
		})
	}
	replace(0)
	l.repeat(func(n int) {
		if c.awaitFault(l.stop, 2*time.Second, 6*time.Second) {
			replace(n + 1)
		}
	})
	l.addDenied("rules")
}

// addDenied adds a publisher that alternates between permitted and denied topics below a prefix. Exactly the
// permitted messages must arrive (I1, I30). With MQTT 3.1, the broker acknowledges the denied ones too.
func (l *Workload) addDenied(prefix string) {
	open, closed, secret := topicName(prefix, "open"), topicName(prefix, "closed"), topicName(prefix, "secret")
	l.w.rec.Add(checker.Event{Kind: checker.Deny, T: l.w.hist.now(), Topic: secret})
	l.w.rec.Add(checker.Event{Kind: checker.Deny, T: l.w.hist.now(), Topic: closed, Exception: "E13"})
	l.subs = append(l.subs, l.w.newSubscriber("s-"+prefix, topicName(prefix, "#"), 2))
	l.retained = append(l.retained, topicName(prefix, "#"))
	p := l.w.newPublisher("p-"+prefix, "", 1, 0)
	p.qos, p.retain = byte(1+p.rng.IntN(2)), p.rng.IntN(2) == 0
	p.version = []mqtt.Version{mqtt.V31, mqtt.V5}[p.rng.IntN(2)]
	p.transient = true // MQTT 3.1 has no Session Present flag
	l.repeat(func(int) {
		if p.awaitFault(l.stop, time.Second, 4*time.Second) {
			p.visit(l.stop, open, closed, secret, open)
		}
	})
}
