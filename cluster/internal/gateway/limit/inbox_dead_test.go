package limit

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestFillingTellsDeadLettersFromTheirQueue(t *testing.T) {
	queue := state.Filling{Key: command.SessionKey{ClientID: "q"}, Share: true, Partitions: 2, Messages: 5, Percent: 50, Filters: []string{"t"}}
	dead := queue
	dead.Dead, queue.DeadLetterOverflow, queue.Connected = true, true, true
	size := `"q" is 50 % full (5 messages, ` + mebibytes(0) + ` in 1 of its 2 partitions); when it is full, `
	want := "the queue of shared subscription " + size + "its oldest messages become dead letters; " +
		"the dead-letter queue of shared subscription " + size + `QoS 1 and 2 publishes to "t" are refused for all publishers`
	queue.KeptOverflow = command.OverflowDropOldest
	if got := fillingDetail([]state.Filling{queue, dead}, 2, command.OverflowRefuse); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
