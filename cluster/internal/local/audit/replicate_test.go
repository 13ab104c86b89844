package audit

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

func TestARequestNeedsEnoughCopies(t *testing.T) {
	for name, tc := range map[string]struct {
		fault        func(c *testCluster)
		change, read bool
	}{
		"one node is silent":   {func(c *testCluster) { c.crash("n2") }, true, true},
		"two nodes are silent": {func(c *testCluster) { c.crash("n2", "n3") }, false, true},
		"its own disk is full": {func(c *testCluster) { c.disks["n1"].full.Store(true) }, true, true},
		"no disk is left":      {func(c *testCluster) { c.crash("n2", "n3"); c.disks["n1"].full.Store(true) }, false, false},
		"a disk recovers": {func(c *testCluster) {
			c.crash("n2")
			disk := c.disks["n3"]
			disk.full.Store(true)
			time.AfterFunc(time.Second, func() { disk.full.Store(false) })
		}, true, true},
	} {
		for method, want := range map[string]bool{"POST": tc.change, "GET": tc.read} {
			withCluster(t, "n1 n2 n3", func(c *testCluster) {
				tc.fault(c)
				_, err := c.logs["n1"].Require(c.Context(), view.AuditEntry{Method: method, Result: view.AuditUnknown})
				if refused := c.failures(reasonRefused); (err == nil) != want || (refused == 0) != want {
					c.Errorf("%s: %s: %v, %v refused", name, method, err, refused)
				}
			})
		}
	}
}

func TestAChangeNeedsACopyInEachSite(t *testing.T) {
	withCluster(t, "a1 a2 a3 b1 b2", func(c *testCluster) {
		c.sites = "a,b"
		expect := func(when, method string, want bool) {
			if _, err := c.logs["a1"].Require(c.Context(), view.AuditEntry{Method: method, Result: view.AuditUnknown}); (err == nil) != want {
				c.Errorf("%s: %s: %v", when, method, err)
			}
		}
		c.crash("b1")
		expect("one node is silent", "POST", true)
		c.crash("b2")
		expect("a site is silent", "POST", false)
		expect("a site is silent", "GET", true)
		c.down.Store("b1", true)
		c.down.Store("b2", true)
		expect("a site is marked down", "POST", true)
	})
}

func (c *testCluster) failures(reason string) float64 {
	reg := prometheus.NewRegistry()
	reg.MustRegister(c.logs["n1"].failures.WithLabelValues(reason))
	families, err := reg.Gather()
	c.must(err)
	return families[0].GetMetric()[0].GetCounter().GetValue()
}

func TestAnEntryWithoutCopiesIsCounted(t *testing.T) {
	withCluster(t, "n1", func(c *testCluster) {
		c.disks["n1"].full.Store(true)
		c.commit("n1", "/a")
		time.Sleep(interval)
		if c.failures(reasonUnderReplicated) != 1 || c.failures(reasonWriteFailed) == 0 {
			c.Error("a failure was not counted")
		}
	})
}

const (
	goldenStore = `{"id":"1-n2-x","at":"2026-03-01T12:00:00Z","node":"n2","actor":"key:a","role":"admin","tenant":"t",` +
		`"address":"a","action":"end-session","method":"DELETE","target":"/a","status":200,"result":"ok","class":"change"}`
	goldenPull  = `{"after":{"run":"r","seq":0},"digest":1}`
	goldenReply = `{"batch":{"entries":[` + goldenStore + `],"cutoffs":{"read/admin":{"id":"0","at":"0001-01-01T00:00:00Z"}}},` +
		`"next":{"run":"r","seq":1},"head":1}`
)

// Nodes of different versions exchange these messages.
func TestTheWireFormatIsStable(t *testing.T) {
	withCluster(t, "n1", func(c *testCluster) {
		l := c.logs["n1"]
		l.mu.Lock()
		l.run = "r"
		l.set.cut("read/admin", cutoff{ID: "0"})
		l.mu.Unlock()
		stored, err := c.call(c.Context(), "n1", wire.AskAuditStore, []byte(goldenStore))
		c.must(err)
		pulled, err := c.call(c.Context(), "n1", wire.AskAuditPull, []byte(goldenPull))
		c.must(err)
		if string(stored) != "{}" || string(pulled) != goldenReply {
			c.Errorf("the replies are %s and %s", stored, pulled)
		}
	})
}

// FuzzRequests checks that no request stops a node from storing a later change.
func FuzzRequests(f *testing.F) {
	for _, seed := range []string{goldenStore, goldenPull, "null", "{", `{"limit":-1}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		withCluster(t, "n1", func(c *testCluster) {
			for _, question := range []byte{wire.AskAuditStore, wire.AskAuditPull} {
				_, _ = c.call(c.Context(), "n1", question, body) // it may refuse the body
			}
			_, err := c.logs["n1"].Require(c.Context(), change("/a"))
			c.must(err)
		})
	})
}
