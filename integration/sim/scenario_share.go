package sim

import (
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

const (
	// shortShareReturn is a value of share.return_after that elapses several times in a run.
	shortShareReturn = 2 * time.Second
	// keepForRun is a value of flotilla-keep, in seconds, that outlasts a run.
	keepForRun = 3600
)

// addCleanMembers adds a persistent shared subscription whose members have clean sessions and QoS 2. Only a
// message that may have been sent to a member may be lost with it (I16).
func addCleanMembers(l *Workload) {
	for i := range 3 {
		s := l.addResident(fmt.Sprint("worker-", i), "$share/workers/q/2/+")
		s.transient, s.keep = true, keepForRun
		if i == 0 {
			s.life = 10 * time.Second
		}
	}
}

// addSmallMember adds a shared subscription with messages that exceed the Maximum Packet Size of one member.
// The other member must receive them (I16).
func addSmallMember(l *Workload) {
	const filter, limit = "$share/sizes/size/+", 600
	l.addResident("size-any", filter).keep = keepForRun
	l.addResident("size-small", filter).maxPacket = limit
	for i, padding := range []int{0, 2 * limit, 2 * limit} {
		p := l.w.newPublisher(fmt.Sprint("size-p-", i), topicName("size", i), byte(1+i%2), 1500*time.Millisecond)
		p.padding = padding
		l.pubs = append(l.pubs, p)
	}
}

// addLastMember adds the only member of a shared subscription. It leaves with unacknowledged messages, often for
// longer than share.return_after. Their delivery has begun, so the broker must complete it (I16).
func addLastMember(l *Workload) {
	s := l.addResident("last-member", "$share/last/q/1/p1-1")
	s.qos = 1
	s.script = func(mc *mqttc.Client) {
		ended := either(mc.Done(), l.stop)
		if !s.subscribe(mc, s.filter, s.qos) || !s.pause(ended, 100*time.Millisecond, time.Second) {
			return
		}
		s.mute.Store(true)
		defer s.mute.Store(false)
		s.pause(ended, 300*time.Millisecond, time.Second)
		s.unsubscribe(mc, s.filter)
		s.goodbye(mc)
		s.pause(l.stop, shortShareReturn*3/4, 2*shortShareReturn)
	}
}
