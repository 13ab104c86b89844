package session

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// heldRig is a connection whose pump never runs, and its Inbox, whose replica lags until catchUp.
type heldRig struct {
	*parts
	Inbox
	t       *testing.T
	synced  chan struct{}
	entries []Delivery
	weakEnd uint64
}

func withHeldRig(t *testing.T, test func(*heldRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &heldRig{parts: newParts(t, mqtt.V5, 10), t: t, synced: make(chan struct{})}
		r.scheduler.be.Inbox = r
		defer close(r.synced)
		test(r)
	})
}

func (r *heldRig) SyncInbox(context.Context, command.SessionRef) error {
	<-r.synced
	return nil
}

func (r *heldRig) Fetch(context.Context, command.SessionRef, uint64, int, int) (Page, error) {
	return Page{WeakEnd: r.weakEnd}, nil
}

func (r *heldRig) catchUp() {
	r.synced <- struct{}{}
	synctest.Wait()
}

// commit adds a weak entry, and returns its notice.
func (r *heldRig) commit(m *command.Message) command.WeakNotice {
	n := command.WeakNotice{From: r.weakEnd, End: uint64(len(r.entries) + 2), Sources: []uint32{m.Source()}}
	r.entries, r.weakEnd = append(r.entries, Delivery{Seq: n.End - 1, Msg: *m, Weak: true}), n.End
	return n
}

func (r *heldRig) enqueue(m *command.Message) { r.scheduler.noteWeak(r.commit(m), 0, false) }

func (r *heldRig) push(m *command.Message) {
	f := new(fanout)
	f.out.fanout = f
	f.out.init(m, 0, false, nil)
	r.scheduler.push(&f.out)
	synctest.Wait()
}

func (r *heldRig) sendEntries() {
	r.scheduler.sendPage(&Page{Deliveries: r.entries, Next: uint64(len(r.entries) + 1), WeakEnd: r.weakEnd}, 0)
}

func (r *heldRig) resume() {
	r.scheduler.attachLocked(&Attached{Present: true})
	r.scheduler.inbox.exists = false
}

func ordered(m *command.Message, epoch, viaShard uint64) *command.Message {
	m.Order = command.NewOrder(epoch, viaShard)
	return m
}

// sent returns the payloads in the outbox.
func (r *heldRig) sent() []string {
	r.t.Helper()
	var written strings.Builder
	batch := r.writer.out.Take()
	if err := batch.Write(&written, nil); err != nil {
		r.t.Fatal(err)
	}
	return regexp.MustCompile(`<\w+>`).FindAllString(written.String(), -1)
}

func (r *heldRig) expect(want string, drops uint32) {
	r.t.Helper()
	got := strings.Join(r.sent(), "")
	if n := r.report.dropCounts[dropQoS0Slow].Load(); got != want || n != drops {
		r.t.Errorf("sent %s and dropped %d, want %s and %d", got, n, want, drops)
	}
}

func TestPlainQoS0WaitsForTheWeakEntriesOfItsSource_v5_MQTT_4_6_0_5(t *testing.T) {
	withHeldRig(t, func(r *heldRig) {
		r.enqueue(ordered(versioned("p", "a", "old", 1), 1, 1))
		r.push(versioned("q", "a", "rival", 0))
		r.push(ordered(versioned("p", "a", "plain", 0), 2, 0))
		r.push(versioned("p", "b", "elsewhere", 0))
		r.catchUp()
		r.enqueue(ordered(versioned("p", "a", "later", 2), 2, 1))
		r.sendEntries()
		r.expect("<rival><elsewhere><old><plain><later>", 0)
		if w := r.scheduler.weak; w.index.ends != nil || w.held.topics != nil {
			r.t.Errorf("%+v and %+v remain", w.index, w.held)
		}
	})
}

func TestPlainQoS0WaitsForAnAnnouncedEntryThatTheReplicaLacks_I4(t *testing.T) {
	withHeldRig(t, func(r *heldRig) {
		old := versioned("p", "a", "old", 1)
		r.scheduler.announce(old)
		r.push(ordered(versioned("p", "a", "plain", 0), 2, 0))
		r.enqueue(old)
		r.catchUp()
		r.sendEntries()
		r.expect("<old><plain>", 0)
	})
}

func TestAnnouncementWithoutAnEntryHoldsOnlyOnce(t *testing.T) {
	withHeldRig(t, func(r *heldRig) {
		r.scheduler.announce(versioned("p", "a", "refused", 1))
		r.push(versioned("p", "a", "first", 0))
		r.catchUp()
		r.push(versioned("p", "a", "second", 0))
		r.expect("<first><second>", 0)
	})
}

// The client retains a value, reconnects, publishes a plain message, and retains another value before the read returns.
func TestHeldMessageKeepsItsPlaceBetweenTwoEntries_I4(t *testing.T) {
	for name, learn := range map[string]func(*heldRig, *command.Message){
		"noticed":   (*heldRig).enqueue,
		"announced": func(r *heldRig, m *command.Message) { r.commit(m); r.scheduler.announce(m) },
		"inherited": func(r *heldRig, m *command.Message) { r.commit(m); r.resume() },
	} {
		for _, readFirst := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", read first ", readFirst), func(t *testing.T) {
				withHeldRig(t, func(r *heldRig) {
					learn(r, ordered(versioned("p", "a", "old", 1), 1, 1))
					r.push(ordered(versioned("p", "a", "plain", 0), 2, 0))
					if r.enqueue(ordered(versioned("p", "a", "later", 2), 2, 1)); readFirst {
						r.catchUp()
					}
					r.sendEntries()
					r.expect("<old><plain><later>", 0)
				})
			})
		}
	}
}

// A recovery from quorum loss raises the epochs of a shard to the next multiple of 1<<32.
func TestHeldMessageFollowsAnEntryFromBeforeARecovery_I4(t *testing.T) {
	withHeldRig(t, func(r *heldRig) {
		r.commit(ordered(versioned("p", "a", "old", 1), 1000, 1))
		r.resume()
		r.push(ordered(versioned("p", "a", "plain", 0), 1<<32+1, 0))
		r.catchUp()
		r.sendEntries()
		r.expect("<old><plain>", 0)
	})
}

func TestHeldMessageWithoutAnOrderKeepsItsPlace_I4(t *testing.T) {
	at := func(ms int64, value string, version uint64) *command.Message {
		m := versioned("", "a", value, version)
		m.PublishedAt = ms
		return m
	}
	withHeldRig(t, func(r *heldRig) {
		r.commit(at(1, "inherited", 1))
		r.resume()
		r.push(at(2, "first", 0))
		r.commit(at(2, "announced", 2))
		r.scheduler.announce(at(2, "announced", 2))
		r.push(at(2, "second", 0))
		r.commit(at(2, "later", 3))
		r.sendEntries()
		r.expect("<inherited><first><announced><second><later>", 0)
	})
}

func TestEntryReleasesOnlyTheHeldMessagesOfItsPublisher_I4(t *testing.T) {
	withHeldRig(t, func(r *heldRig) {
		r.resume()
		r.push(ordered(versioned("p", "a", "p1", 0), 1, 0))
		r.commit(ordered(versioned("p", "a", "p2", 1), 1, 1))
		r.commit(ordered(versioned("q", "a", "q1", 2), 1, 1))
		r.push(ordered(versioned("q", "a", "q2", 0), 2, 0))
		r.catchUp()
		r.catchUp()
		r.sendEntries()
		r.expect("<p1><p2><q1><q2>", 0)
	})
}

func TestPlainQoS0WaitsForEntriesOfUnknownSource_I4(t *testing.T) {
	const limit = 2
	old := ordered(versioned("p", "a", "old", 1), 1, 1)
	other := func(i int) *command.Message { return versioned("q", strconv.Itoa(i), "", 1) }
	for name, lose := range map[string]func(*heldRig){
		"resumed":       func(r *heldRig) { r.commit(old); r.resume() },
		"missed notice": func(r *heldRig) { r.commit(old); r.enqueue(other(0)) },
		"polled":        func(r *heldRig) { r.scheduler.noteWeak(command.WeakNotice{End: r.commit(old).End}, 0, false) },
		"many notices": func(r *heldRig) {
			r.enqueue(old)
			for i := range 2 * limit {
				r.enqueue(other(i))
			}
			if n := len(r.scheduler.weak.index.ends); n > 2*limit {
				r.t.Errorf("the index has %d sources", n)
			}
		},
		"many announcements": func(r *heldRig) {
			r.commit(old)
			r.scheduler.announce(old)
			for i := 0; r.scheduler.weak.awaits(old); i++ {
				r.scheduler.announce(other(i))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHeldRig(t, func(r *heldRig) {
				r.scheduler.cfg.QueueMessages = limit
				lose(r)
				r.push(ordered(versioned("p", "a", "plain", 0), 2, 0))
				if len(r.scheduler.weak.heldMessages()) != 1 {
					r.t.Fatal("the message has passed the entry")
				}
				r.catchUp()
				r.sendEntries()
				r.expect("<old><plain>", 0)
			})
		})
	}
}

// Each message of a busy topic arrives during the read for its predecessor.
func TestBusyTopicOfAResumedSessionStopsWaitingForReads(t *testing.T) {
	withHeldRig(t, func(r *heldRig) {
		r.resume()
		r.push(ordered(versioned("p", "a", "1", 0), 2, 0))
		r.sendEntries()
		r.push(ordered(versioned("p", "a", "2", 0), 2, 0))
		r.catchUp()
		r.push(ordered(versioned("p", "a", "3", 0), 2, 0))
		r.expect("<1><2><3>", 0)
	})
}

func TestMessageThatOnlyFollowsItsTopicKeepsItsPlaceWithoutARead_I4(t *testing.T) {
	withHeldRig(t, func(r *heldRig) {
		r.enqueue(ordered(versioned("p", "a", "old", 1), 1, 1))
		r.push(ordered(versioned("p", "a", "1", 0), 2, 0))
		r.push(ordered(versioned("p", "a", "2", 0), 2, 0))
		r.push(versioned("q", "a", "3", 0))
		r.catchUp()
		r.catchUp()
		r.push(versioned("q", "a", "4", 0))
		r.enqueue(versioned("q", "a", "later", 2))
		r.sendEntries()
		r.expect("<old><1><2><3><4><later>", 0)
	})
}

// A backlog can have a million entries, and a search for each of them would take the connection's lock for many seconds.
func TestEntryThatPassesNoHeldMessageDoesNotSearchThem(t *testing.T) {
	withHeldRig(t, func(r *heldRig) {
		r.enqueue(ordered(versioned("p", "a", "old", 1), 1, 1))
		r.enqueue(versioned("q", "a", "rival", 2))
		r.push(ordered(versioned("p", "a", "plain", 0), 2, 0))
		r.scheduler.weak.held.list[0] = nil
		defer func() {
			if recover() != nil {
				r.t.Error("an entry has searched the held messages")
			}
		}()
		for i := range r.entries {
			r.scheduler.beforeEntryLocked(&r.entries[i])
		}
	})
}
