package gateway

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestOnlyFastMembersGetTheLargeWindow(t *testing.T) {
	var r memberRate
	now := time.Now()
	for _, phase := range []struct {
		perSecond int
		want      []uint16
	}{
		{100, nil}, {1500, nil}, {3000, []uint16{fastShareRoom}}, {1500, nil}, {500, []uint16{shareRoom}}, {50_000, []uint16{fastShareRoom}},
	} {
		var got []uint16
		for range 300 {
			now = now.Add(10 * time.Millisecond)
			if window := r.count(now, phase.perSecond/100); window != 0 {
				got = append(got, window)
			}
		}
		if !slices.Equal(got, phase.want) {
			t.Errorf("at %d acknowledgements a second the window became %v, want %v", phase.perSecond, got, phase.want)
		}
	}
	if window := r.count(now.Add(time.Hour), 1); window != shareRoom {
		t.Errorf("after an hour of silence the window became %d", window)
	}
}

// A shared subscription that a fast member joins starts with the small window, so it must hear of the large one.
func TestFastMemberIsAnnouncedAgainAfterSubscribe(t *testing.T) {
	s, ref := newSharers(), command.SessionRef{Epoch: 2}
	for range 2 {
		s.note(ref, []command.Subscription{{Filter: "$share/g/t"}})
		if window := s.countAcks(command.SessionRef{Epoch: 1}, fastAcks); window != 0 {
			t.Errorf("an older connection got the window %d", window)
		}
		if window := s.countAcks(ref, fastAcks); window != fastShareRoom {
			t.Errorf("the window became %d", window)
		}
	}
}

func TestSlowMemberReturnsToItsOwnWindow(t *testing.T) {
	s, ref := newSharers(), command.SessionRef{Epoch: 1}
	s.setWindow(ref, 1000)
	s.note(ref, []command.Subscription{{Filter: "$share/g/t"}})
	s.members[ref.SessionKey].rate.fast = true
	if window := s.countAcks(ref, 1); window != 1000 {
		t.Errorf("the window became %d", window)
	}
	if s.drop(ref); s.window(ref) != shareRoom {
		t.Error("the window outlives its connection")
	}
}
