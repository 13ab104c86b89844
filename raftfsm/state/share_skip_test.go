package state_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func (r *shareRig) tickWhileDue() {
	for due := r.s.NextDue(); due != 0 && due <= r.s.Clock(); due = r.s.NextDue() {
		r.commit(command.AppendTickAt(nil, 0))
	}
}

func TestAnyNumberOfMessagesWaitsForAnAbsentMember_I16(t *testing.T) {
	r := newShareRig(t, state.Options{})
	small := r.member("small", 1, room(1))
	r.commit(disc(r.member("big", 1), command.DisconnectNormal, 0))
	r.publish(1, "first", "second")
	large := command.AppendPublish(nil, &command.Publish{Message: msg("w/x", "large", 1), Flags: command.ToShares})
	for range 132 {
		r.do(slices.Repeat([][]byte{large}, 1000)...)
	}
	r.publish(1, "s")
	r.commit(tooLarge(small, 1))
	r.want(small, "") // one entry does not read them all
	r.tickWhileDue()
	r.want(small, "s:1")
	big := r.connect("big", room(3))
	r.carry()
	r.want(big, "first:1 second:1 large:1")
}

func TestSkippedMessagesOverflowExpireAndLoseTheirMember(t *testing.T) {
	set := command.ShardSettings{}
	set.ShareMaxMessages, set.InboxOverflow = 3, command.OverflowDropOldest
	r := newShareRig(t, state.Options{HotBytes: 1, HotOffline: 1, Settings: set})
	small := r.member("small", 1, room(9))
	r.commit(disc(r.member("big", 1), command.DisconnectNormal, 0))
	r.publish(1, "large1")
	r.commit(tooLarge(small, 1))
	r.commit(command.AppendPublish(nil, &command.Publish{Message: msg("w/x", "large2", 1, expiry(5)), Flags: command.ToShares}))
	r.publish(1, "large3")
	r.restartCold()
	r.publish(1, "s")
	r.now += 6000
	r.commit(command.AppendTickAt(nil, 0))
	r.wantDropped(state.Dropped{InboxFull: 1, Expired: 1})
	r.commit(command.AppendEndSession(nil, &command.EndSession{Key: key("big")}))
	r.want(small, "s:1 large3:1")
}

// Members with three limits come and go. After each step, exactly the messages that fit no connected member wait.
func TestSkippedMessagesReachTheMembersThatFit_I16(t *testing.T) {
	for seed := range uint64(24) {
		set, rng := command.ShardSettings{}, rand.New(rand.NewPCG(seed, 0))
		set.ShareStrategy = []command.ShareStrategy{0, command.ShareSticky, command.ShareHashTopic}[seed%3]
		r := newShareRig(t, state.Options{HotBytes: 1, HotOffline: 1, Settings: set})
		refs, waiting := make([]command.SessionRef, 3), map[string]bool{}
		for i := range refs {
			refs[i] = r.member(fmt.Sprint(i), 1, room(2))
		}
		for step := range 80 {
			state.SetTickItems(r.s, 3)
			switch i := rng.IntN(3); {
			case rng.IntN(4) > 0:
				payload := fmt.Sprintf("%02d%s", step, strings.Repeat("x", rng.IntN(28)))
				waiting[payload] = true
				r.publish(1, payload)
			case refs[i].Epoch == 0:
				refs[i] = r.connect(fmt.Sprint(i), room(2))
				r.carry()
			default:
				r.commit(disc(refs[i], command.DisconnectNormal, 0))
				refs[i].Epoch = 0
			}
			if rng.IntN(4) == 0 {
				_, before := r.s.Digest()
				r.restartCold()
				state.SetTickItems(r.s, 3)
				if _, after := r.s.Digest(); after != before {
					t.Fatalf("seed %d: a restart changes the digest", seed)
				}
			}
			limit := r.consumeBySize(refs, waiting)
			for payload := range waiting {
				if len(payload) < limit {
					t.Fatalf("seed %d, step %d: %s still waits", seed, step, payload)
				}
			}
		}
		r.wantDropped(state.Dropped{})
	}
}

// consumeBySize lets the members take payloads below 10, 20, ... bytes. It returns the limit of those connected.
func (r *shareRig) consumeBySize(refs []command.SessionRef, waiting map[string]bool) (limit int) {
	for busy := true; busy; {
		busy = false
		r.tickWhileDue()
		for i, ref := range refs {
			if ref.Epoch == 0 {
				continue
			}
			limit = 10 * (i + 1)
			for _, d := range r.fetch(ref) {
				busy = true
				switch payload := string(d.Msg.Payload); {
				case !waiting[payload]:
					r.t.Fatalf("%s arrives again", payload)
				case len(payload) >= limit:
					r.commit(tooLarge(ref, d.Seq))
				default:
					delete(waiting, payload)
					r.commit(ack(ref, d.Seq, d.Seq))
				}
			}
		}
	}
	return limit
}
