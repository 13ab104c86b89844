package state_test

import (
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// mSN is the model's MQTT-SN state of a session.
type mSN struct {
	used, active bool
	topics       []command.TopicID
	lastID       int
	kept         []byte
	sleepS       uint32
	until, lag   int64
}

// snTopicPool has three names of which a session can hold only two, so that IDs are evicted and refused.
var snTopicPool = []string{
	"a/b", "c", "a/+", strings.Repeat("x", 30_000), strings.Repeat("y", 30_000), strings.Repeat("z", 30_000),
}

// end is when a session expires if its client does nothing.
func (s *mSession) end() int64 {
	if s.sn.until != 0 && s.expiryS != command.NeverExpires {
		return s.sn.until + int64(s.expiryS)*1000
	}
	return s.expiresAt
}

func (m *model) noteLag(s *mSession, wall int64) {
	if wall != 0 {
		s.sn.lag = wall - m.clock
		m.setWillLag(s, s.sn.lag)
	}
}

func (s *mSession) keepWill(encoded []byte) {
	s.sn.kept, s.will, s.delay = nil, nil, 0
	if len(encoded) > 0 {
		s.sn.kept, s.will = encoded, &mMessage{encoded: encoded}
		s.willLag = max(0, s.sn.lag)
	}
}

func (s *mSession) forgetKnown() {
	for i := range s.sn.topics {
		s.sn.topics[i].Known = false
	}
}

// connectAny is connect for both protocols.
func (m *model) connectAny(asked *command.Connect) command.Result {
	c, old, sameUser := *asked, m.sess[asked.Key], false
	hadWill, origins := old != nil && old.will != nil && !m.expired(old.willDue), len(m.origins)
	if old != nil {
		sameUser = old.username == c.Username
		if old.sn.sleepS != 0 && (sameUser || !c.SameUser) {
			old.sn.sleepS, old.sn.until, old.will, c.AskFirst = 0, 0, nil, false
		}
	}
	if c.SN {
		c.ExpiryS = max(c.ExpiryS, 1)
	}
	r := m.connect(&c)
	if r.Code != command.OK {
		return r
	}
	s := m.sess[c.Key]
	s.cancelled = m.set.Guarantees && hadWill && !slices.ContainsFunc(m.origins[origins:], func(o mOrigin) bool { return o.will })
	if s.sn.active = c.SN; !c.SN {
		s.sn.kept = nil
		return r
	}
	switch {
	case c.HasWill:
		s.keepWill(c.Will.Message)
	case c.DropWill || !sameUser:
		s.keepWill(nil)
	default:
		s.keepWill(s.sn.kept)
	}
	s.sn.used = true
	s.forgetKnown()
	m.noteLag(s, c.ConnectedAt)
	r.SN = &command.SNResult{Topics: slices.Clone(s.sn.topics), Will: s.sn.kept}
	return r
}

// wake is a connect that keeps everything, unless there is nothing to deliver.
func (m *model) wake(c *command.Connect) command.Result {
	s := m.sess[c.Key]
	if s == nil || s.sn.sleepS == 0 {
		return command.Result{Code: command.NotAsleep}
	}
	if s.username != c.Username {
		return command.Result{Code: command.WrongUser}
	}
	m.noteLag(s, c.ConnectedAt)
	if len(s.inbox) == 0 {
		r := command.Result{Code: command.OK, Present: true, ExpiryS: s.expiryS}
		if o := s.owner; o != nil {
			m.kicks = append(m.kicks, state.Kick{
				Key: s.key, Epoch: s.epoch, Node: o.Node, Incarnation: o.Incarnation, Reason: state.KickTakeover,
			})
			m.noteReplaced(s)
			m.epoch++
			r.Prev, s.sentTo, s.epoch = *o, s.perhapsSent(), m.epoch
		}
		m.disconnect(s)
		r.Epoch, r.SN = s.epoch, &command.SNResult{SleepS: s.sn.sleepS, Asleep: true}
		return r
	}
	s.will, s.sn.until = nil, 0
	r := m.connect(&command.Connect{
		Key: c.Key, Node: c.Node, Incarnation: c.Incarnation, ReceiveMax: c.ReceiveMax, Username: c.Username,
		Version: 5, ExpiryS: s.expiryS,
	})
	s.keepWill(s.sn.kept)
	r.SN = &command.SNResult{Topics: slices.Clone(s.sn.topics), Will: s.sn.kept, SleepS: s.sn.sleepS, InboxEnd: s.next - 1}
	return r
}

func (m *model) sleep(s *mSession, d *command.Disconnect) command.ResultCode {
	switch {
	case !s.sn.active:
		return command.Invalid
	case s.owner == nil && s.sn.sleepS == 0:
		return command.StaleEpoch
	case d.SleepS != 0:
		s.sn.sleepS = d.SleepS
	case d.EndSleep:
		s.sn.sleepS, s.sn.until, s.will = 0, 0, nil
	case s.owner == nil:
		return command.OK
	}
	m.noteLag(s, d.At)
	if s.owner != nil {
		s.sentTo = max(s.sentTo, min(d.SentTo, s.next-1))
	}
	m.disconnect(s)
	return command.OK
}

func (m *model) oversleep(s *mSession, wall int64) {
	before := s.sn.lag
	m.noteLag(s, wall)
	if outage := s.sn.lag - before; outage < 10_000 && outage < int64(s.sn.sleepS)*1000 {
		s.sn.sleepS, s.sn.until = 0, 0
	}
	m.disconnect(s)
}

// rewind is what a restore does to the MQTT-SN state.
func (m *model) rewind(s *mSession, pause int64) {
	if !s.sn.used {
		return
	}
	s.sn.lastID += command.MaxTopicIDs
	s.sn.lag = max(0, s.sn.lag-pause)
	s.forgetKnown()
	if s.sn.until != 0 {
		m.disconnect(s)
	}
}

func (m *model) setWill(c *command.SetWill) command.ResultCode {
	s, code := m.get(c.Ref)
	switch {
	case code != command.OK:
		return code
	case !s.sn.active:
		return command.Invalid
	case s.owner == nil && s.sn.sleepS == 0:
		return command.StaleEpoch
	}
	s.keepWill(c.Message)
	return command.OK
}

func nameBytes(topics []command.TopicID) (n int) {
	for _, t := range topics {
		n += len(t.Name)
	}
	return n
}

func (m *model) register(c *command.Register) command.Result {
	s, code := m.get(c.Ref)
	if code != command.OK {
		return command.Result{Code: code}
	}
	if !s.sn.active || strings.Contains(c.Topic, "+") {
		return command.Result{Code: command.Invalid}
	}
	topics, sn := slices.Clone(s.sn.topics), new(command.SNResult)
	for i, t := range topics {
		topics[i].Known = (t.Known || slices.Contains(c.Known, t.ID)) && !slices.Contains(c.Unknown, t.ID)
		accepts := m.set.FeatureLevel >= 19 && t.ByBroker && slices.Contains(c.Known, t.ID)
		topics[i].Accepted = (t.Accepted || accepts) && !slices.Contains(c.Unknown, t.ID)
	}
	at := slices.IndexFunc(topics, func(t command.TopicID) bool { return t.Name == c.Topic })
	if at < 0 {
		for nameBytes(topics)+len(c.Topic) > command.MaxTopicIDBytes {
			oldest := slices.IndexFunc(topics, func(t command.TopicID) bool { return t.ByBroker })
			if oldest < 0 {
				return command.Result{Code: command.Full}
			}
			sn.Forgotten = append(sn.Forgotten, topics[oldest].ID)
			topics = slices.Delete(topics, oldest, oldest+1)
		}
		s.sn.lastID++
		at = len(topics)
		topics = append(topics, command.TopicID{ID: uint16(s.sn.lastID), Name: c.Topic, ByBroker: true})
	}
	if !c.ByBroker {
		topics[at].Known, topics[at].ByBroker = true, false
	}
	s.sn.topics, sn.TopicID = topics, topics[at].ID
	return command.Result{Code: command.OK, SN: sn}
}

// snCommand is command for the commands of MQTT-SN.
func (r *run) snCommand() ([]byte, command.Result) {
	wall := rapid.SampledFrom([]int64{0, r.now, r.now, r.now + 5000, r.now + 60_000}).Draw(r.t, "wall clock")
	ids := rapid.SliceOfN(rapid.Uint16Range(1, 4), 0, 2)
	what := r.pick("command", []string{"connect", "wake", "wake", "sleep", "sleep", "register", "will", "tick"})
	switch what {
	case "connect", "wake":
		c, apply := r.connect(), r.m.connectAny
		c.SN, c.DropWill, c.ConnectedAt = true, rapid.IntRange(0, 4).Draw(r.t, "drop will") == 0, wall
		if c.Wake = what == "wake"; c.Wake {
			apply = r.m.wake
		}
		res := apply(c)
		ref := command.SessionRef{SessionKey: c.Key, Epoch: res.Epoch}
		if res.Code == command.OK && !slices.Contains(r.refs, ref) {
			r.refs = append(r.refs, ref)
		}
		return command.AppendConnect(nil, c), res
	case "sleep":
		d := &command.Disconnect{Ref: r.ref(), At: wall, SentTo: rapid.Uint64Range(0, 4).Draw(r.t, "sent to")}
		d.SleepS = rapid.SampledFrom([]uint32{4, 30, 600, 0}).Draw(r.t, "sleep")
		d.EndSleep = d.SleepS == 0
		return command.AppendDisconnect(nil, d), command.Result{Code: r.m.disconnectCmd(d)}
	case "register":
		c := &command.Register{
			Ref: r.ref(), Topic: snTopicPool[rapid.IntRange(0, len(snTopicPool)-1).Draw(r.t, "topic")],
			ByBroker: rapid.Bool().Draw(r.t, "by broker"), Known: ids.Draw(r.t, "known"), Unknown: ids.Draw(r.t, "unknown"),
		}
		return command.AppendRegister(nil, c), r.m.register(c)
	case "will":
		c := &command.SetWill{Ref: r.ref()}
		if rapid.IntRange(0, 3).Draw(r.t, "delete") > 0 {
			c.Message = r.message()
		}
		return command.AppendSetWill(nil, c), command.Result{Code: r.m.setWill(c)}
	}
	r.m.tick(wall)
	return command.AppendTickAt(nil, wall), command.Result{Code: command.OK}
}

func (r *run) compareSN(mu *machineUnderTest) {
	sleeping, usage := 0, map[string]uint64{}
	for key, s := range r.m.sess {
		var want *state.SNInfo
		if n := s.sn; n.used {
			want = &state.SNInfo{
				Active: n.active, SleepS: n.sleepS, SleepUntil: n.until, KeptWill: n.kept != nil, Topics: n.topics,
			}
		}
		got, _ := mu.s.Session(key)
		if d := cmp.Diff(want, got.SN, cmpopts.EquateEmpty()); d != "" {
			r.t.Fatalf("%s: MQTT-SN state of %v (-model +machine):\n%s", mu.name, key, d)
		}
		if s.sn.sleepS != 0 {
			sleeping++
		}
		usage[key.Tenant] += s.bytes() + uint64(nameBytes(s.sn.topics)+5*len(s.sn.topics))
		for _, in := range s.inbound {
			if in.origin == 0 {
				usage[key.Tenant] += uint64(len(in.m.encoded))
			}
		}
	}
	if got := mu.s.Stats().Sleeping; got != sleeping {
		r.t.Fatalf("%s: %d sessions sleep, model %d", mu.name, got, sleeping)
	}
	for _, tenant := range tenants {
		if got := mu.s.Usage(tenant).InboxBytes; got != usage[tenant] {
			r.t.Fatalf("%s: tenant %q uses %d bytes, model %d", mu.name, tenant, got, usage[tenant])
		}
	}
}
