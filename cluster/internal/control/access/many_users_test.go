//go:build unix

package access_test

import (
	"fmt"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// BenchmarkManyUsers grows one node from 100,000 to a million users, and reports the ratios of the CPU times
// of a login, a change and a list request. It logs the heap, the import time and the start time. Without
// FLOTILLA_CURVES it uses a hundredth of the users. The cluster has a tenant, so that users are counted by
// tenant.
func BenchmarkManyUsers(b *testing.B) {
	few := 1000
	if os.Getenv("FLOTILLA_CURVES") != "" {
		few = 100_000
	}
	for b.Loop() {
		r := newRig(b)
		r.tenant("acme", nil)
		empty := liveHeap()
		small, large := r.costsAt(0, few, empty), r.costsAt(few, 10*few, empty)
		for name, cost := range large {
			b.ReportMetric(float64(cost)/float64(small[name]), name+"-ratio")
		}
	}
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// costsAt imports users until the node has total of them, restarts it, and measures each operation.
func (r *rig) costsAt(have, total int, emptyHeap int64) map[string]time.Duration {
	const batch, devices = 2000, 200
	ctx, name := r.Context(), func(i int) string { return fmt.Sprintf("device-%07d", i) }
	hash, err := auth.Hash([]byte("secret"), 0)
	r.must(hash, err)
	began := time.Now()
	for have < total {
		in := view.UserImport{Groups: []string{"devices"}}
		for ; have < total && len(in.Users) < batch; have++ {
			in.Users = append(in.Users, view.HashedUser{Name: name(have), Hash: hash})
		}
		r.must(r.n.Access.ImportUsers(ctx, in))
	}
	imported := time.Since(began)
	clustertest.Stop(r, r.n)
	r.n = nil
	runtime.GC()
	began = time.Now()
	r.start()
	r.Logf("%d users: import %v, start %v, heap %d MiB", total, imported.Round(time.Millisecond),
		time.Since(began).Round(time.Millisecond), (liveHeap()-emptyHeap)>>20)

	chain := (&auth.Chain{Backends: []auth.Backend{&auth.Builtin{}}}).Bound(r.n.Access)
	device := func(i int) string { return name(i % devices * (total / devices)) }
	login := func(i int) {
		r.must(chain.Authenticate(ctx, &session.Credentials{
			HasUsername: true, Username: device(i), HasPassword: true, Password: []byte("secret"),
		}))
	}
	costs := map[string]time.Duration{"first-login": meanCPU(devices, login)}
	costs["login"] = meanCPU(50_000, login)
	costs["change"] = meanCPU(2*devices, func(i int) {
		r.must(r.n.Access.ChangeUser(ctx, device(i), view.UserChange{Disabled: new(i < devices)}))
	})
	costs["list"] = meanCPU(2000, func(i int) {
		r.must(r.n.Access.Users(ctx, view.Query{After: device(i), Limit: 5, Stale: true}))
	})
	r.Logf("%d users: CPU time %v", total, costs)
	return costs
}

func meanCPU(n int, fn func(i int)) time.Duration {
	runtime.GC()
	began := processorTime()
	for i := range n {
		fn(i)
	}
	return (processorTime() - began) / time.Duration(n)
}
