package sim

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
)

// Two of three disks are short of space. The publisher's node has enough, and must learn the cause from the others.
func TestWhatFillsTheDiskIsRefusedFirst(t *testing.T) {
	const least = 1 << 18
	bubble(t, 34, func(t *testing.T, o Options) {
		var free atomic.Int64
		free.Store(1 << 40)
		r := &deviceRun{t: t}
		o.Shards, o.Configure = 1, func(cfg *cluster.Config) {
			cfg.Settings.InboxOverflow, cfg.Settings.InboxMaxBytes = "drop_oldest", 1<<30
			if cfg.NodeID != r.nodes[2].id {
				cfg.Limits.DiskFreeMin, cfg.Limits.DiskFree = least, func() (int64, error) { return free.Load(), nil }
			}
		}
		r.World = NewWorld(t, o)
		defer r.Close(false)
		for _, m := range r.nodes {
			r.Start(m)
		}
		r.must(nil, r.WaitReady())
		r.must(r.admin().CreateStream(t.Context(), view.NewStream{Name: "plant", Filter: "plant/#"}))
		r.must(r.admin().CreateStream(t.Context(), view.NewStream{Name: "quiet", Filter: "door"}))
		accepted := func(topic string, size int, retain bool) bool {
			_, err := r.admin().BeginPublish(t.Context(), &view.Message{Topic: topic, Payload: strings.Repeat("x", size), QoS: 1, Retain: retain})()
			return err == nil
		}
		for _, c := range []struct {
			name, topic string
			retain      bool
		}{{`stream "plant"`, "plant/", false}, {"the delayed messages", "$delayed/3600/d/", false}, {"the retained messages", "r/", true}} {
			free.Store(least * 5 / 2)
			time.Sleep(2 * time.Second)
			if !accepted(c.topic+"1", least/2, c.retain) {
				t.Fatalf("%s: refused before it has grown", c.name)
			}
			time.Sleep(2 * time.Second)
			if accepted(c.topic+"2", 1, c.retain) || !accepted("door", 1, false) || accepted(c.topic+"1", least/2, true) != c.retain {
				t.Errorf("%s: the wrong publishes are refused", c.name)
			}
			if reasons := fmt.Sprint(r.admin().Status(t.Context()).Reasons); !strings.Contains(reasons, "publishes to "+c.name+";") || strings.Contains(reasons, "drop their") {
				t.Errorf("%s: the alarms are %s", c.name, reasons)
			}
			free.Store(1 << 40)
			time.Sleep(2 * time.Second)
			if !accepted(c.topic+"2", 1, c.retain) {
				t.Errorf("%s: refused with enough space", c.name)
			}
		}
	})
}
