package alarm

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestEachFindingHasOneEventAtEachEnd(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	now := int64(0)
	r := New("n1", func() int64 { return now }, func() *zap.Logger { return zap.New(core) })
	hot := func(shard uint32, detail string) Finding {
		return Finding{Detail: detail, About: zap.Uint32("shard", shard)}
	}
	for _, step := range []struct {
		do             func()
		events, active string
	}{
		{func() { r.Set(ShardHot, hot(1, "a")) }, "raised shard_hot 1", "shard_hot a 1"},
		{func() { r.Set(ShardHot, hot(1, "b"), hot(2, "c")) }, "raised shard_hot 2", "shard_hot b 1,shard_hot c 2"},
		{func() { r.SetDetail(DiskLow, "d") }, "raised disk_low <nil>", "disk_low d 3,shard_hot b 1,shard_hot c 2"},
		{func() { r.Set(ShardHot, hot(2, "c")) }, "cleared shard_hot 1", "disk_low d 3,shard_hot c 2"},
		{func() { r.SetDetail(DiskLow, "e") }, "", "disk_low e 3,shard_hot c 2"},
		{func() { r.SetDetail(DiskLow, "") }, "cleared disk_low <nil>", "shard_hot c 2"},
		{func() { r.SetDetail(DiskLow, "") }, "", "shard_hot c 2"},
	} {
		now++
		step.do()
		var events, active []string
		for _, e := range logs.TakeAll() {
			f := e.ContextMap()
			events = append(events, strings.TrimPrefix(fmt.Sprintf("%v %v %v", f["event"], f["alarm"], f["shard"]), "alarm."))
		}
		for _, a := range r.Active() {
			active = append(active, fmt.Sprintf("%s %s %d", a.Name, a.Detail, a.Since.UnixMilli()))
		}
		if got, want := []string{strings.Join(events, ","), strings.Join(active, ",")}, []string{step.events, step.active}; !slices.Equal(got, want) {
			t.Errorf("step %d: got %q, want %q", now, got, want)
		}
	}
}

func TestManualListsEveryAlarm(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range Names() {
		if !strings.Contains(string(manual), "`"+name+"`") {
			t.Errorf("docs/troubleshooting.md does not list the alarm %s", name)
		}
	}
}
