package group

import (
	"bytes"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestReplayCostDiscountsOnlyLargePublishes(t *testing.T) {
	for _, c := range []struct {
		kind           command.Kind
		size, discount int
	}{
		{command.KindPublish, 300, 0},
		{command.KindPublish, 4512, 3000},
		{command.KindSubscribe, 4512, 0},
	} {
		commands := bytes.Repeat(command.AppendIgnorable(nil, c.kind, make([]byte, c.size)), 3)
		batch := command.AppendBatch(nil, &command.BatchHeader{Node: "n1", Seq: 1}, commands)
		entry := command.BuildEntry(nil, &command.Header{}, batch, batch)
		if got, want := replayCost(entry), len(entry)-6*c.discount; got != want {
			t.Errorf("six commands of kind %d and %d bytes cost %d, want %d", c.kind, c.size, got, want)
		}
	}
}
