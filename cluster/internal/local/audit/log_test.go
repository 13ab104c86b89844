package audit

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

type testDisk struct {
	*vfs.MemFS
	full atomic.Bool
}

func (d *testDisk) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if d.full.Load() {
		return nil, syscall.ENOSPC
	}
	return d.MemFS.OpenReadWrite(name, c, opts...)
}

// testCluster connects logs in simulated time. A request to a crashed node times out.
type testCluster struct {
	*testing.T
	logs    map[string]*Log
	disks   map[string]*testDisk
	members sync.Map // *wire.Questions by node, nil after a crash
	down    sync.Map // the nodes whose leases have expired
	sites   string   // the setting; a node's zone is its first letter
}

func withCluster(t *testing.T, ids string, test func(c *testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{T: t, logs: map[string]*Log{}, disks: map[string]*testDisk{}}
		for id := range strings.FieldsSeq(ids) {
			c.start(id)
		}
		test(c)
	})
}

func (c *testCluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *testCluster) view() *state.ControlView {
	v := &state.ControlView{Nodes: map[string]*state.NodeInfo{}, Placement: map[uint32][]string{}}
	v.Settings = map[string]string{setting.KeySites: c.sites}
	for key := range c.members.Range {
		id := fmt.Sprint(key)
		v.Nodes[id] = &state.NodeInfo{Node: command.Node{ID: id, Zone: id[:1]}, Up: true}
		v.Placement[1] = append(v.Placement[1], id)
		if _, down := c.down.Load(id); down {
			v.Nodes[id].Up, v.Nodes[id].Incarnation = false, 1
		}
	}
	return v
}

func (c *testCluster) call(ctx context.Context, node string, question byte, body []byte) ([]byte, error) {
	member, _ := c.members.Load(node)
	if q, ok := member.(*wire.Questions); ok {
		return q.Answer(ctx, question, &wire.Dec{B: body})
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func (c *testCluster) start(id string) *Log {
	if c.disks[id] == nil {
		c.disks[id] = &testDisk{MemFS: vfs.NewCrashableMem()}
	}
	node, q := local.New(id, local.Config{FS: c.disks[id], DataDir: "/"}, zap.NewNop(), nil), &wire.Questions{}
	l := New(node, c.call, c.view)
	c.must(l.Load())
	l.Register(q)
	c.logs[id] = l
	c.members.Store(id, q)
	node.Go(l.Write)
	c.Cleanup(func() { node.End(nil); node.Wait() })
	return l
}

// crash keeps only what was fsynced.
func (c *testCluster) crash(ids ...string) {
	for _, id := range ids {
		c.disks[id] = &testDisk{MemFS: c.disks[id].CrashClone(vfs.CrashCloneCfg{})}
		c.members.Store(id, nil)
		c.logs[id].node.End(nil)
	}
}

func change(target string) view.AuditEntry {
	return view.AuditEntry{At: time.Now(), Role: "admin", Method: "DELETE", Target: target, Status: 200, Result: "ok"}
}

func (c *testCluster) commit(id, target string) { c.logs[id].Commit(c.Context(), change(target)) }

// expect compares the changes that a node lists, and the nodes that it reports as missing.
func (c *testCluster) expect(id, want string) {
	c.Helper()
	page := c.logs[id].List(c.Context(), &view.Query{Limit: 10, Audit: view.AuditFilter{Class: view.AuditChange, Search: "/"}})
	got := ""
	for i := range page.Items {
		got += page.Items[i].Target + ":" + page.Items[i].Result + " "
	}
	for _, m := range page.Missing {
		got += "missing:" + m.Node + " "
	}
	if strings.TrimSpace(got) != want {
		c.Errorf("%s lists %q, want %q", id, got, want)
	}
}

func TestEntriesSurviveAPowerFailureThatDestroysTheirNode(t *testing.T) {
	for origin, missing := range map[string]string{"n1": " missing:n1", "edge~1": ""} {
		withCluster(t, "n1 n2 n3 edge~1", func(c *testCluster) {
			e := change("/a")
			e.Result = view.AuditUnknown
			unfinished := e
			e.ID, e.Result = c.logs[origin].Commit(c.Context(), e), "ok"
			c.logs[origin].Commit(c.Context(), e)
			c.logs[origin].Commit(c.Context(), unfinished)
			c.crash("n1", "n2", "n3", "edge~1")
			c.members.Delete("edge~1")
			for _, id := range []string{"n1", "n2", "n3"} {
				if id != origin {
					c.start(id)
				}
			}
			c.expect("n2", "/a:unknown /a:ok"+missing)
		})
	}
}

func TestAChangeWithoutAQuorumIsReplicatedLater(t *testing.T) {
	withCluster(t, "n1 n2 n3", func(c *testCluster) {
		c.crash("n2", "n3")
		c.commit("n1", "/a")
		c.crash("n1")
		c.start("n1")
		c.expect("n1", "/a:ok missing:n2 missing:n3")
		l := c.start("n2")
		l.node.Go(l.Follow)
		time.Sleep(10 * time.Second)
		c.crash("n1", "n2")
		c.start("n2")
		c.expect("n2", "/a:ok missing:n1 missing:n3")
	})
}

func TestAFullDiskIsReportedAndTheWriteIsRetried(t *testing.T) {
	withCluster(t, "n1", func(c *testCluster) {
		c.disks["n1"].full.Store(true)
		c.commit("n1", "/a")
		c.expect("n1", "/a:ok missing:n1")
		c.disks["n1"].full.Store(false)
		time.Sleep(2 * interval)
		c.crash("n1")
		c.start("n1")
		c.expect("n1", "/a:ok")
	})
}

func TestFloodsDisplaceNoChangeAndANewNodeCopiesEverything(t *testing.T) {
	withCluster(t, "n1", func(c *testCluster) {
		c.commit("n1", "/a")
		for _, e := range []view.AuditEntry{
			{Role: "admin", Action: "publish"}, {Role: "admin", Status: 403}, {Role: "admin", Method: "GET"},
			{Role: "admin", Tenant: "acme"}, {Role: "operator"},
		} {
			e.At, e.Target, e.Subject = time.Now(), strings.Repeat("x", maxText), strings.Repeat("x", maxText)
			for range 8000 {
				c.logs["n1"].Record(e)
			}
		}
		c.start("n2").CatchUp(c.Context())
		c.crash("n1", "n2")
		l := c.start("n2")
		if l.set.digest != c.logs["n1"].set.digest || l.set.bytes > 22<<20 {
			c.Errorf("the copy differs or is too large: %d bytes", l.set.bytes)
		}
		c.expect("n2", "/a:ok missing:n1")
		for f, want := range map[view.AuditFilter]int{{}: 5, {Class: view.AuditRead}: 1, {Since: time.Now()}: 0} {
			if got := l.List(c.Context(), &view.Query{Audit: f}).Expired; len(got) != want {
				c.Errorf("%+v: expired %v, want %d", f, got, want)
			}
		}
	})
}

func TestTheFileIsCompacted(t *testing.T) {
	withCluster(t, "n1", func(c *testCluster) {
		c.commit("n1", "/a")
		for range 20 {
			for range 400 {
				c.logs["n1"].Record(view.AuditEntry{Status: 403, Target: strings.Repeat("x", maxText)})
			}
			c.must(c.logs["n1"].Flush(c.Context()))
		}
		c.commit("n1", "/b")
		c.crash("n1")
		if size := c.start("n1").file.size; size > 6<<20 {
			c.Errorf("the file has %d bytes", size)
		}
		c.expect("n1", "/b:ok /a:ok")
	})
}

func TestDamageIsReportedUntilAnotherNodeRepairsIt(t *testing.T) {
	withCluster(t, "n1 n2", func(c *testCluster) {
		overwrite := func(at int64) {
			f, err := c.disks["n1"].OpenReadWrite("/"+fileName, "")
			c.must(err)
			_, err = f.WriteAt([]byte("7777"), at)
			c.must(errors.Join(err, f.Sync(), f.Close()))
			c.crash("n1")
			c.start("n1")
		}
		c.commit("n1", "/a")
		c.crash("n2")
		overwrite(c.logs["n1"].file.size) // an unfinished line is no damage
		c.commit("n1", "/b")
		c.expect("n1", "/b:ok /a:ok missing:n2")
		overwrite(30)
		c.expect("n1", "/b:ok missing:n2 missing:n1")
		c.start("n2")
		c.expect("n1", "/b:ok /a:ok")
		time.Sleep(2 * interval)
		c.crash("n1", "n2")
		c.start("n1")
		c.expect("n1", "/b:ok /a:ok missing:n2")
	})
}

func TestPagesKeepTheirOrderWhenTheClockGoesBack(t *testing.T) {
	withCluster(t, "n1", func(c *testCluster) {
		for i := range 7 {
			c.logs["n1"].Record(view.AuditEntry{At: time.Now().AddDate(0, 0, -i), Status: 200 + i%2*200, Target: "abcdefg"[i : i+1]})
		}
		got, q := "", view.Query{Limit: 2}
		for more := true; more; more = q.After != "" {
			page := c.logs["n1"].List(c.Context(), &q)
			for i := range page.Items {
				got += page.Items[i].Target
			}
			q.After = page.Next
		}
		if got != "gfedcba" {
			c.Errorf("listed %s", got)
		}
	})
}

func TestACopyOfADamagedLogDoesNotRepairIt(t *testing.T) {
	withCluster(t, "n1", func(c *testCluster) {
		c.commit("n1", "/a")
		c.logs["n1"].mu.Lock()
		c.logs["n1"].set.damaged = true
		c.logs["n1"].mu.Unlock()
		c.start("n2").CatchUp(c.Context())
		c.expect("n1", "/a:ok missing:n2 missing:n1")
	})
}

func TestANewNodeRetriesUntilItsCopyIsOnDisk(t *testing.T) {
	for _, fault := range []string{"link", "disk"} {
		withCluster(t, "n1", func(c *testCluster) {
			c.commit("n1", "/a")
			l := c.start("n2")
			peer, _ := c.members.Load("n1")
			disk := c.disks["n2"]
			if disk.full.Store(fault == "disk"); fault == "link" {
				c.members.Store("n1", nil)
			}
			repair := time.AfterFunc(time.Minute, func() { c.members.Store("n1", peer); disk.full.Store(false) })
			defer repair.Stop()
			l.CatchUp(c.Context())
			c.crash("n1", "n2")
			c.start("n2")
			c.expect("n2", "/a:ok missing:n1")
		})
	}
}

func TestANewNodeCopiesFromNodesThatAreMarkedDown(t *testing.T) {
	withCluster(t, "n1", func(c *testCluster) {
		c.commit("n1", "/a")
		c.down.Store("n1", true)
		c.start("n2").CatchUp(c.Context())
		c.expect("n2", "/a:ok missing:n1")
	})
}

func TestOneSilentNodeDoesNotStopAJoin(t *testing.T) {
	withCluster(t, "n1 n2 n3", func(c *testCluster) {
		c.crash("n3")
		c.must(c.start("n4").copyLog(c.Context()))
	})
}
