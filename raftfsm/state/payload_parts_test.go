package state_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// uploader is the lane of a node's process that sends payloads in parts.
type uploader struct {
	r    *rig
	node string
	inc  uint64
	seq  uint64
	last uint64
}

func (u *uploader) send(cmd []byte) command.Result {
	u.r.t.Helper()
	u.seq++
	res := u.r.entry(command.AppendBatch(nil, &command.BatchHeader{Node: u.node, Incarnation: u.inc, Seq: u.seq}, cmd))
	if res[0].Code != command.OK {
		u.r.t.Fatalf("batch: %v", res[0].Code)
	}
	out, err := command.DecodeResults(res[0].Results, 1)
	if err != nil {
		u.r.t.Fatalf("result: %v", err)
	}
	return out[0]
}

// upload brings a payload and returns how a message names it.
func (u *uploader) upload(payload []byte) command.Body {
	u.r.t.Helper()
	u.last++
	for i := 0; i*command.PartSize < len(payload); i++ {
		part := payload[i*command.PartSize : min((i+1)*command.PartSize, len(payload))]
		if res := u.send(command.AppendPart(nil, &command.Part{Upload: u.last, Index: uint32(i), Data: part})); res.Code != command.OK {
			u.r.t.Fatalf("part %d: %v", i, res.Code)
		}
	}
	return command.Body{Size: uint64(len(payload)), Upload: u.last}
}

func large(b command.Body) func(*command.Message) {
	return func(m *command.Message) { m.Payload, m.Body = nil, b }
}

// content reads a payload in parts.
func content(t tester, s *state.Shard, m *command.Message) []byte {
	t.Helper()
	out := bytes.Clone(m.Payload)
	for part := uint32(0); uint64(len(out)) < m.Body.Size; part++ {
		data, err := s.BodyPart(m.Body.ID, part)
		if err != nil {
			t.Fatalf("part %d of %+v: %v", part, m.Body, err)
		}
		out = append(out, data...)
	}
	return out
}

func payloadOf(n int, seed byte) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = seed + byte(i>>9)
	}
	return b
}

// TestLargePayload follows a payload in parts from its upload to its last holder.
func TestLargePayload(t *testing.T) {
	r := newRig(t, state.Options{})
	u := &uploader{r: r, node: "n1", inc: 3}
	a, b := r.connect("a"), r.connect("b")
	r.do(sub(a, filters(1, "t/#")...), sub(b, filters(2, "t/#")...))
	want := payloadOf(600<<10, 7)
	if res := u.send(pub("t/1", "", 2, retain, large(u.upload(want)))); res.Code != command.OK {
		t.Fatalf("publish: %v", res.Code)
	}
	for step, do := range []func(){func() {}, r.writeBack, r.restart} {
		do()
		for _, ref := range []command.SessionRef{a, b} {
			got := r.fetch(ref)
			if len(got) != 1 || !bytes.Equal(content(t, r.s, &got[0].Msg), want) {
				t.Fatalf("step %d: %s got %v", step, ref.ClientID, shows(got))
			}
		}
	}
	if got := r.st.Count("D"); got != 3 {
		t.Fatalf("%d parts are stored, want 3", got)
	}
	r.do(ack(a, 1, 1), recv(b, 1, 1), ack(b, 1, 1))
	r.writeBack()
	if got := r.st.Count("D"); got != 3 {
		t.Fatalf("%d parts while the message is retained, want 3", got)
	}
	r.one(command.OK, pub("t/1", "", 1, retain))
	r.writeBack()
	if got := r.st.Count("D") + r.st.Count("V"); got != 0 {
		t.Fatalf("%d records are left of a payload that nobody has", got)
	}
}

// TestPayloadWithoutUpload refuses a message whose payload is not there, or not whole, and changes nothing.
func TestPayloadWithoutUpload(t *testing.T) {
	r := newRig(t, state.Options{})
	u := &uploader{r: r, node: "n1", inc: 3}
	ref := r.connect("a")
	r.do(sub(ref, filters(1, "t")...))
	half := u.upload(payloadOf(1000, 1))
	half.Size++
	foreign := &uploader{r: r, node: "n2", inc: 3}
	for name, res := range map[string]command.Result{
		"never uploaded": u.send(pub("t", "", 1, large(command.Body{Size: 10, Upload: 99}))),
		"another size":   u.send(pub("t", "", 1, large(half))),
		"another node":   foreign.send(pub("t", "", 1, large(command.Body{Size: 1000, Upload: half.Upload}))),
		"no upload":      u.send(pub("t", "", 1, large(command.Body{Size: 1000, ID: 2}))),
	} {
		if res.Code != command.BodyGone {
			t.Errorf("%s: %v", name, res.Code)
		}
	}
	if res := u.send(command.AppendPart(nil, &command.Part{Upload: half.Upload, Index: 2, Data: []byte("x")})); res.Code != command.Invalid {
		t.Errorf("a part that is not the next one: %v", res.Code)
	}
	if got := r.fetch(ref); len(got) != 0 {
		t.Errorf("the inbox has %v", shows(got))
	}
}

// TestLostUploads drops what nobody can name any more: of a client that went, and of a process that ended or
// began anew.
func TestLostUploads(t *testing.T) {
	r := newRig(t, state.Options{})
	r.connect("a")
	for name, end := range map[string]func(u *uploader){
		"given up": func(u *uploader) { u.send(command.AppendPart(nil, &command.Part{Upload: u.last, Drop: true})) },
		"lost": func(u *uploader) {
			r.one(command.OK, command.AppendNodeLost(nil, &command.NodeLost{Node: u.node, Incarnation: u.inc}))
		},
		"next process": func(u *uploader) { (&uploader{r: r, node: u.node, inc: u.inc + 1}).send(tick) },
	} {
		u := &uploader{r: r, node: name, inc: 3}
		u.upload(payloadOf(300<<10, 2))
		r.writeBack()
		if got := r.st.Count("D"); got != 2 {
			t.Fatalf("%s: %d parts, want 2", name, got)
		}
		r.restart()
		end(u)
		r.writeBack()
		if got := r.st.Count("D") + r.st.Count("V"); got != 0 {
			t.Errorf("%s: %d records are left", name, got)
		}
	}
}

// TestLargePayloadsModel plays random lives of payloads on two replicas that write back, forget and restart
// at different times.
func TestLargePayloadsModel(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { playPayloads(t, rand.New(rand.NewPCG(seed, 1)), false) })
		t.Run(fmt.Sprint(seed, " with logs"), func(t *testing.T) { playPayloads(t, rand.New(rand.NewPCG(seed, 2)), true) })
	}
}

func playPayloads(t *testing.T, rng *rand.Rand, logs bool) {
	var set command.ShardSettings
	if logs {
		set.BroadcastThreshold = 1
	}
	r := newRig(t, state.Options{Settings: set, HotBytes: 1, HotOffline: 1})
	twin := newRig(t, state.Options{Settings: set})
	up := &uploader{r: r, node: "n1", inc: 1}
	want := map[string][]byte{} // by topic, which each message has for its own
	clients := []string{"a", "b", "c"}
	refs := map[string]command.SessionRef{}
	pid := uint16(0)
	for step := range 150 {
		who := clients[rng.IntN(len(clients))]
		ref, on := refs[who]
		switch op := rng.IntN(12); {
		case !on:
			refs[who] = r.connect(who, func(c *command.Connect) { c.ExpiryS = 100 })
			r.do(sub(refs[who], filters(byte(1+rng.IntN(2)), "t/#")...))
			if logs && who != "a" {
				r.do(disc(refs[who], command.DisconnectNormal, 0))
			}
		case op < 5:
			topic := fmt.Sprint("t/", step)
			size := 1 + rng.IntN(500)
			if rng.IntN(8) == 0 {
				size += command.PartSize
			}
			want[topic] = payloadOf(size, byte(step))
			body := up.upload(want[topic])
			edit := func(m *command.Message) { m.Retain = rng.IntN(3) == 0 }
			switch rng.IntN(5) {
			case 0: // its publisher went
			case 1:
				pid++
				up.send(command.AppendReceive(nil, &command.Receive{Ref: ref, PacketID: pid, Message: msg(topic, "", 2, edit, large(body))}))
			default:
				up.send(pub(topic, "", 2, edit, large(body)))
			}
		case op == 5 && pid > 0:
			r.do(command.AppendRelease(nil, &command.Release{Ref: ref, PacketID: uint16(1 + rng.IntN(int(pid)))}))
		case op == 6:
			if list := r.s.Origins(0, 10); len(list) > 0 {
				r.do(command.AppendOriginDone(nil, &command.OriginDone{Seqs: []command.Range{{From: list[0].Seq, To: list[0].Seq}}}))
			}
		case op == 7:
			r.do(command.AppendEndSession(nil, &command.EndSession{Key: ref.SessionKey}))
			delete(refs, who)
		case op == 8:
			up = &uploader{r: r, node: "n1", inc: up.inc + 1}
			up.send(tick)
		case op == 9:
			r.do(pub(fmt.Sprint("t/", rng.IntN(step+1)), "", 1, retain))
		default:
			for _, d := range r.fetch(ref) {
				if rng.IntN(2) == 0 {
					r.do(recv(ref, d.Seq, d.Seq))
				}
				if rng.IntN(2) == 0 {
					r.do(ack(ref, d.Seq, d.Seq))
				}
			}
		}
		if rng.IntN(6) == 0 {
			r.writeBack()
		}
		if rng.IntN(15) == 0 {
			r.restart()
		}
		for i := twin.s.Applied(); i < r.index; i++ {
			if _, _, err := twin.s.Apply(i+1, r.log[i]); err != nil {
				t.Fatalf("step %d: %v", step, err)
			}
		}
		if rng.IntN(25) == 0 {
			twin.writeBack()
		}
		_, have := r.s.Digest()
		if _, other := twin.s.Digest(); have != other {
			t.Fatalf("step %d: the replicas differ", step)
		}
		checkPayloads(t, r.s, refs, want)
	}
	for range 3 { // ended inboxes are swept by the write-back behind the one that notes their end
		r.do(tick)
		r.writeBack()
	}
	if err := state.Audit(r.st); err != nil {
		t.Fatal(err)
	}
	if _, damage, err := state.CheckStored(7, r.st); err != nil || len(damage) > 0 {
		t.Fatal(damage, err)
	}
}

// checkPayloads reads everything that the shard would give somebody.
func checkPayloads(t *testing.T, s *state.Shard, refs map[string]command.SessionRef, want map[string][]byte) {
	t.Helper()
	check := func(m *command.Message) {
		if m.PayloadSize() > 0 && !bytes.Equal(content(t, s, m), want[string(m.Topic)]) {
			t.Fatalf("another payload of %s", m.Topic)
		}
	}
	for _, ref := range refs {
		for _, d := range fetchAll(t, s, ref, 10) {
			if d.State == state.Queued {
				check(&d.Msg)
			}
		}
	}
	page, err := s.Retained(state.RetainedQuery{Filter: "#", Limit: 1000})
	if err != nil {
		t.Fatal(err)
	}
	for i := range page.Items {
		check(&page.Items[i].Msg)
	}
	for _, o := range s.Origins(0, 1000) {
		check(&o.Message)
	}
}
