package qos

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestPrecedesInboxFollowsTheOrderOfSending(t *testing.T) {
	w, random := NewWindow(12), rand.New(rand.NewPCG(1, 2))
	var sent []uint16
	isInbox := func(pid uint16) bool { return pid < FirstLocalID }
	for seq := uint64(1); seq < 20_000; seq++ {
		var pid uint16
		var err error
		switch step := random.IntN(4); {
		case w.Free() > 0 && step == 0:
			pid, err = w.Send(seq, 1)
			sent = append(sent, pid)
		case w.Free() > 0 && step == 1:
			pid, err = w.SendLocal(1)
			sent = append(sent, pid)
		case len(sent) > 0:
			i := random.IntN(len(sent))
			_, err = w.Puback(sent[i])
			sent = slices.Delete(sent, i, i+1)
		}
		if err != nil {
			t.Fatal(err)
		}
		for i, pid := range sent {
			if got, want := w.PrecedesInbox(pid), !slices.ContainsFunc(sent[:i+1], isInbox); got != want {
				t.Fatalf("packet %d of %v: got %v, want %v", pid, sent, got, want)
			}
		}
	}
}
