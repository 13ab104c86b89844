//go:build unix

package access_test

import (
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// processorTime is what all goroutines of the process have used, the garbage collector included.
func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails for a wrong argument only
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func measure(b *testing.B, name string, fn func(i int)) {
	b.Run(name, func(b *testing.B) {
		runtime.GC()
		b.ReportAllocs()
		began := processorTime()
		for i := 0; b.Loop(); i++ {
			fn(i)
		}
		b.ReportMetric(float64(processorTime()-began)/float64(b.N), "cpu-ns/op")
	})
}

// BenchmarkFullRoster measures a whole node with 100,000 users and 10,000 rules.
func BenchmarkFullRoster(b *testing.B) {
	r, ctx, users := newRig(b), b.Context(), names(100_000)
	restart := func(int) { clustertest.Stop(b, r.n); r.start() }
	measure(b, "restart-empty", restart)
	hash, err := auth.Hash([]byte("secret"), 0)
	r.must(hash, err)
	in := view.UserImport{Groups: []string{"ops"}}
	for _, name := range users {
		in.Users = append(in.Users, view.HashedUser{Name: name, Hash: hash})
	}
	r.must(r.n.Access.ImportUsers(ctx, in))
	r.rules("deny", ruleForEach(users[:9_999])...)
	measure(b, "restart", restart)
	measure(b, "change-user", func(i int) {
		r.must(r.n.Access.ChangeUser(ctx, "device-7", view.UserChange{Disabled: new(i%2 == 0)}))
	})
	var last view.ChangedRules
	measure(b, "change-rule", func(int) {
		if last.ID != 0 {
			last, err = r.n.Access.RemoveRule(ctx, last.ID, nil)
		} else {
			last, err = r.n.Access.AddRule(ctx, view.NewRule{Rule: ruleForEach(users[:1])[0], First: true}, nil)
		}
		r.must(last, err)
	})
	id, topic := &session.Identity{Principal: session.Principal{Username: "device-9998"}}, []byte("plant/device-9998/temperature")
	measure(b, "publish", func(int) {
		if !r.n.Gateway.Server().MayPublish(id, topic, 1, false) {
			b.Error("denied")
		}
	})
}
