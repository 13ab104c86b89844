package state

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Apply applies an entry. An index at or below Applied is skipped (nil results).
// An error means that the process must end. The machine keeps parts of entry:
// it must never change.
func (s *Shard) Apply(index uint64, entry []byte) ([]command.BatchResult, Effects, error) {
	if s.store == nil {
		return nil, Effects{}, ErrNotLoaded
	}
	if index <= s.applied && !planted("replay-applied-again") {
		return nil, Effects{}, nil
	}
	e, err := command.DecodeEntry(entry)
	if err != nil {
		return nil, Effects{}, fmt.Errorf("apply entry %d: %w", index, err)
	}
	s.tapEntry(index, entry)
	was := service(s.service.Load())
	if was.phase().Child() || s.ClockStopped() {
		e.Time, e.MessageTime = 0, 0 // only the parent tells a child the time, and only the backup a restored shard (I12)
	}
	if s.fatal != nil || s.fail(s.prefetch(e, s.messageTimeAfter(&e.Header))) {
		return nil, Effects{}, fmt.Errorf("prefetch for entry %d: %w", index, s.fatal)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entry = e
	s.beginWitness(was.phase().Child())
	results, err := s.applyEntry(index, &e)
	if err != nil {
		return nil, Effects{}, fmt.Errorf("apply entry %d: %w", index, err)
	}
	s.logBytes += int64(len(entry))
	fx := s.takeEffects(index)
	s.splitEffects(&fx, was)
	return results, fx, nil
}

func (s *Shard) applyEntry(index uint64, e *command.Entry) ([]command.BatchResult, error) {
	s.advance(&e.Header)
	s.changed = true
	s.matcher.index, s.skipWork.items = index, 0
	var results []command.BatchResult
	for {
		ok, err := e.Next(&s.cmd.batch)
		if err != nil {
			return nil, err
		}
		if !ok {
			break
		}
		r, err := s.applyLane(index, &s.cmd.batch)
		if err != nil {
			return nil, err
		}
		results = append(results, r)
	}
	s.applied = index
	return results, nil
}

// applyCommands applies the commands of a batch and returns their results, encoded.
func (s *Shard) applyCommands(index uint64, b *command.Batch) ([]byte, error) {
	s.cmd.results.Reset(nil)
	it := b.Commands()
	var c command.Command
	for {
		ok, err := it.Next(&c)
		if err != nil {
			return nil, err
		}
		if len(s.settles) > 0 && (!ok || c.Kind != command.KindAnswer) { // consecutive answers share their settlements
			s.originateSettles()
		}
		if !ok {
			return s.cmd.results.Bytes(), nil
		}
		began := s.opts.Meter.Begin(c.Kind)
		if err := s.applyCommand(index, &c); err != nil {
			return nil, fmt.Errorf("%s: %w", c.Kind, err)
		}
		if began != 0 {
			s.opts.Meter.End(c.Kind, began)
		}
		if len(s.msgs.bodies.taken) > 0 {
			s.msgs.endTaking()
		}
		if len(s.settles) > 0 && c.Kind != command.KindAnswer {
			s.originateSettles()
		}
		if s.fatal != nil {
			return nil, s.fatal
		}
	}
}

func (s *Shard) applyCommand(index uint64, c *command.Command) error {
	if done, err := s.intercept(c); done {
		return err
	}
	w := &s.cmd.results
	if s.restore != nil && c.Kind.RefusedDuringRestore(s.restore.loaded) {
		w.Code(command.Full) // it stands for "not now", and never for an acknowledgement
		return nil
	}
	switch c.Kind {
	case command.KindPublish:
		return s.publish(w, c.Payload)
	case command.KindPart:
		return plain(w, &s.cmd.part, c.Payload, s.applyPart)
	case command.KindAck:
		return plain(w, &s.cmd.ack, c.Payload, s.applyAck)
	case command.KindReceive:
		return full(w, 0, &s.cmd.receive, c.Payload, s.applyReceive)
	case command.KindRelease:
		return full(w, 0, &s.cmd.release, c.Payload, s.applyRelease)
	case command.KindConnect:
		return full(w, index, &s.cmd.connect, c.Payload, s.applyConnect)
	case command.KindDisconnect:
		return plain(w, &s.cmd.disconnect, c.Payload, s.applyDisconnect)
	case command.KindSubscribe:
		return full(w, index, &s.cmd.subscribe, c.Payload, s.applySubscribe)
	case command.KindUnsubscribe:
		return full(w, index, &s.cmd.unsubscribe, c.Payload, s.applyUnsubscribe)
	case command.KindOriginDone:
		return plain(w, &s.cmd.originDone, c.Payload, s.applyOriginDone)
	case command.KindForgetLanes:
		return plain(w, &command.ForgetLanes{}, c.Payload, s.applyForgetLanes)
	case command.KindNodeLost:
		return plain(w, &s.cmd.nodeLost, c.Payload, s.applyNodeLost)
	case command.KindTick:
		return plain(w, &s.cmd.tick, c.Payload, s.applyTick)
	case command.KindDropTenant:
		return plain(w, &command.DropTenant{}, c.Payload, s.applyDropTenant)
	case command.KindGiveBack:
		return plain(w, &command.GiveBack{}, c.Payload, s.applyGiveBack)
	case command.KindEndSession:
		return plain(w, &s.cmd.endSession, c.Payload, s.applyEndSession)
	case command.KindCheckpoint:
		if err := s.cmd.checkpoint.Decode(c.Payload); err != nil {
			return err
		}
		w.Code(command.OK)
		return s.applyCheckpoint(index, &s.cmd.checkpoint)
	case command.KindConfigure:
		return plain(w, &s.cmd.configure, c.Payload, s.applyConfigure)
	case command.KindShareMember:
		return full(w, index, &s.cmd.member, c.Payload, s.applyShareMember)
	case command.KindShareDeliver:
		return plain(w, &s.cmd.deliver, c.Payload, s.applyShareDeliver)
	case command.KindShareSettle:
		return plain(w, &s.cmd.settle, c.Payload, s.applyShareSettle)
	case command.KindEndShare:
		return plain(w, &command.EndShare{}, c.Payload, s.applyEndShare)
	case command.KindReplay:
		return plain(w, &s.cmd.replay, c.Payload, s.applyCountedReplay)
	}
	return s.applyExtension(index, c)
}

// applyExtension applies the commands of features beyond MQTT itself.
func (s *Shard) applyExtension(index uint64, c *command.Command) error {
	w := &s.cmd.results
	switch c.Kind {
	case command.KindRestore:
		return plain(w, &s.cmd.restore, c.Payload, s.applyRestore)
	case command.KindRestoreChunk:
		return plain(w, &s.cmd.chunk, c.Payload, s.applyRestoreChunk)
	case command.KindRecover:
		return plain(w, &command.Recover{}, c.Payload, s.applyRecover)
	case command.KindStream:
		return full(w, index, &command.Stream{}, c.Payload, s.applyStream)
	case command.KindQueue:
		return full(w, index, &command.Queue{}, c.Payload, s.applyQueue)
	case command.KindAnswer:
		return plain(w, &command.Answer{}, c.Payload, s.applyAnswer)
	case command.KindDeviceCommand:
		return full(w, 0, &command.DeviceCommand{}, c.Payload, s.applyDeviceCommand)
	case command.KindImport:
		return full(w, 0, &command.Import{}, c.Payload, s.applyImport)
	case command.KindSetCursor:
		return plain(w, &command.SetCursor{}, c.Payload, s.applySetCursor)
	case command.KindRegister:
		return full(w, 0, &s.cmd.register, c.Payload, s.applyRegister)
	case command.KindSetWill:
		return plain(w, &s.cmd.setWill, c.Payload, s.applySetWill)
	}
	if c.Ignorable {
		// Programs that know the kind must answer OK, too: results are kept.
		w.Code(command.OK)
		return nil
	}
	return ErrUnknownKind
}

// decoder is a command that is decoded into scratch space.
type decoder[T any] interface {
	*T
	Decode([]byte) error
}

// plain decodes and applies a command whose result is a code.
func plain[T any, P decoder[T]](w *command.ResultWriter, c P, payload []byte, apply func(P) command.ResultCode) error {
	if err := c.Decode(payload); err != nil {
		return err
	}
	w.Code(apply(c))
	return nil
}

// full decodes and applies a command whose result has more than a code. index is 0 if the result has none.
func full[T any, P decoder[T]](w *command.ResultWriter, index uint64, c P, payload []byte, apply func(P) command.Result) error {
	if err := c.Decode(payload); err != nil {
		return err
	}
	r := apply(c)
	if r.Code == command.OK {
		r.Index = index
	}
	w.Add(&r)
	return nil
}

// prefetch reads what an entry will probably need before mu is taken, so that readers do not wait for the disk.
func (s *Shard) prefetch(e command.Entry, messageTime int64) error {
	s.queues.beginEntry()
	if s.split.Phase.Child() && !s.replaying || s.restore != nil && !s.restore.loaded {
		return s.eachCommand(e, s.prefetchLoad)
	}
	anyCold, due := s.queues.needsPrefetch(messageTime)
	if !anyCold && !due {
		return nil
	}
	return s.eachCommand(e, func(c command.Command) error {
		switch ack, settle := &s.cmd.ack, &s.cmd.settle; {
		case anyCold && c.Kind == command.KindAck && ack.Decode(c.Payload) == nil:
			if ss := s.find(ack.Ref.SessionKey); ss != nil && ss.box != nil {
				s.queues.prefetch(&ss.queue, ack.Done)
				s.queues.prefetch(&ss.queue, ack.Received)
			}
		case anyCold && c.Kind == command.KindShareSettle && settle.Decode(c.Payload) == nil:
			if sh := s.findShare(settle.Member.Tenant, settle.Filter); sh != nil && sh.sid == settle.Share {
				s.queues.prefetch(&sh.queue, settle.Done)
			}
		case due && c.Kind == command.KindTick:
			due = false
			s.queues.prefetchDue(s.expiryDone, messageTime, s.dueReadAhead())
		}
		return s.fatal
	})
}

// eachCommand visits the commands of an entry, up to the first error.
func (s *Shard) eachCommand(e command.Entry, visit func(command.Command) error) error {
	for {
		ok, err := e.Next(&s.cmd.batch)
		if err != nil || !ok {
			return err
		}
		var c command.Command
		for it := s.cmd.batch.Commands(); ok; {
			if ok, err = it.Next(&c); ok && err == nil {
				err = visit(c)
			}
			if err != nil {
				return err
			}
		}
	}
}
