package state

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// The reasons that a shard puts into a receipt. All others come with an Ack.
const (
	reasonCancelled    = "cancelled"
	reasonExpired      = "expired"
	reasonNoSession    = "no_session"
	reasonSessionEnded = "session_ended"
	reasonPurged       = "purged"
)

// receiptEventPrefix starts the topic on which a shard publishes a final receipt.
const receiptEventPrefix = "$SYS/receipts/"

// applyDeviceCommand queues or cancels a device command.
func (s *Shard) applyDeviceCommand(c *command.DeviceCommand) command.Result {
	if c.Key.ClientID == "" || c.ID == "" || len(c.ID) > command.MaxCommandID || strings.ContainsRune(c.Key.Tenant+c.Key.ClientID, 0) {
		return command.Result{Code: command.Invalid}
	}
	r := s.commands.find(receiptKey(c.Key, c.ID))
	switch {
	case r == nil && c.RefuseNew:
		return command.Result{Code: command.Full}
	case len(c.Message) == 0:
		return s.cancelCommand(c, r)
	}
	m := &s.cmd.message
	if m.Decode(c.Message) != nil || !m.Command || !m.HasExpiry || m.Body.Size != 0 || len(m.Topic) == 0 || bytes.IndexByte(m.Topic, 0) >= 0 {
		return command.Result{Code: command.Invalid}
	}
	content := fold(fold(recordHash(keyCommand, m.Topic), recordHash(keyCommand, m.Payload)), recordHash(keyCommand, m.Props))
	switch {
	case r == nil || planted("command-queued-again") && r.State != command.Pending:
		return s.queueCommand(c, m, content)
	case r.Topic != "" && r.content != content:
		return command.Result{Code: command.Occupied}
	}
	return r.result(command.Duplicate, "")
}

func (r *receipt) result(code command.ResultCode, topic string) command.Result {
	told := r.Receipt
	told.Topic = topic
	return command.Result{Code: code, Receipt: &told}
}

func (s *Shard) queueCommand(c *command.DeviceCommand, m *command.Message, content uint64) command.Result {
	ss := s.find(c.Key)
	if ss != nil && (len(ss.pendingCommands()) >= command.MaxPendingCommands || ss.full && ss.overflow(s) == command.OverflowRefuse) {
		return command.Result{Code: command.Full}
	}
	if planted("command-queued-again") {
		s.forgetReceipt(s.commands.find(receiptKey(c.Key, c.ID)))
	}
	r := s.newReceipt(c)
	r.Topic, r.ExpiresAt, r.content = string(m.Topic), s.expiryOf(m), content
	if ss == nil || ss.holdsOnlyWill() {
		s.addEnded(r, reasonNoSession)
		return r.result(command.OK, "")
	}
	if ss.box == nil {
		ss.box = newInbox()
	}
	msg := s.msgs.create(c.Message, r.ExpiresAt, nil)
	msg.refs++
	r.seq = ss.appendEntry(s, msg, qosBits(1), nil)
	s.msgs.release(msg)
	s.ledger.entered++
	s.witness.matches = 1
	ss.witnessPublish(s, FateQueued, r.seq)
	s.wake(ss)
	s.addReceipt(r, ss)
	s.storeReceipt(r)
	return r.result(command.OK, "")
}

// cancelCommand also leaves a receipt for an unknown ID, so that a request that is still on its way queues nothing.
func (s *Shard) cancelCommand(c *command.DeviceCommand, r *receipt) command.Result {
	switch {
	case r == nil:
		r = s.newReceipt(c)
		s.addEnded(r, reasonCancelled)
	case r.State != command.Pending:
		return r.result(command.Duplicate, r.Topic)
	default:
		ss := s.find(c.Key)
		ss.witnessEntry(s, FateRemoved, r.seq)
		ss.finish(s, r.seq)
		s.ledger.completed++
		ss.dropCommand(s, r, reasonCancelled)
		if ss.rewatch(s); ss.full {
			ss.checkFull(s)
		}
	}
	return r.result(command.OK, r.Topic)
}

// pendingCommands returns the receipts of the commands in a session's queue. Few sessions have one, so it is no field
// of session.
func (ss *session) pendingCommands() []*receipt { return ss.tenant.commands[ss] }

// pendingCommand returns the receipt of an entry, or nil if that is no device command.
func (ss *session) pendingCommand(seq uint64) *receipt {
	for _, r := range ss.pendingCommands() {
		if r.seq == seq {
			return r
		}
	}
	return nil
}

// ackCommands ends the device commands that an Ack names. A connection reports each of them with its outcome, so those
// in Done are purged.
func (ss *session) ackCommands(s *Shard, a *command.Ack) {
	for _, o := range a.Commands {
		ss.finish(s, o.Seq)
		switch r := ss.pendingCommand(o.Seq); {
		case r == nil:
		case o.Dropped == "" || planted("dropped-command-delivered"):
			r.Code = o.Code
			s.endReceipt(r, ss, command.Delivered, "")
		case o.Code != 0:
			s.endReceipt(r, ss, command.Unconfirmed, strings.Clone(o.Dropped))
		default:
			s.endReceipt(r, ss, r.stateIfSentTo(ss.box.dupTo), strings.Clone(o.Dropped))
		}
	}
	for _, r := range slices.Clone(ss.pendingCommands()) {
		if rangeSet(a.Done).contains(r.seq) {
			ss.dropCommand(s, r, reasonPurged)
		}
	}
}

// dropCommand ends the receipt of an entry that leaves the queue without the knowledge of the connection. r may be nil.
func (ss *session) dropCommand(s *Shard, r *receipt, reason string) {
	if r == nil {
		return
	}
	sentTo := ss.box.perhapsSent(ss)
	if planted("sent-command-undelivered") {
		sentTo = 0
	}
	s.endReceipt(r, ss, r.stateIfSentTo(sentTo), reason)
}

// endOverflowed ends the commands that a publish has pushed out of their queues. Replicas visit the matching sessions in
// different orders, and must still originate the events in the same one.
func (s *Shard) endOverflowed() {
	slices.SortFunc(s.matcher.overflowed, compareReceipts)
	for _, r := range s.matcher.overflowed {
		client, _ := r.names()
		s.find(client).dropCommand(s, r, reasonOverflow)
	}
	s.matcher.overflowed = nil
}

// dropCommands precedes the end of a session.
func (ss *session) dropCommands(s *Shard) {
	for _, r := range slices.Clone(ss.pendingCommands()) {
		ss.dropCommand(s, r, reasonSessionEnded)
	}
}

// doubtCommands follows a restore or a recovery. The lost history may have sent any of the pending commands.
func (ss *session) doubtCommands(s *Shard) {
	for _, r := range ss.pendingCommands() {
		r.rolledBack = true
		s.storeReceipt(r)
	}
}

// stateIfSentTo returns the final state of a command without a PUBACK, if the entries up to seq may have been sent.
func (r *receipt) stateIfSentTo(seq uint64) command.ReceiptState {
	if r.seq <= seq || r.rolledBack {
		return command.Unconfirmed
	}
	return command.Undelivered
}

// addEnded adds the receipt of a command that enters no queue.
func (s *Shard) addEnded(r *receipt, reason string) {
	s.addReceipt(r, nil)
	s.endReceipt(r, nil, command.Undelivered, reason)
}

// endReceipt gives a receipt its final state, and publishes it. ss has its entry, or is nil.
func (s *Shard) endReceipt(r *receipt, ss *session, state command.ReceiptState, reason string) {
	ss.unlistCommand(r)
	r.State, r.Reason, r.EndedAt = state, reason, s.messageNow()
	s.commands.ended.update(r, true)
	s.storeReceipt(r)
	if key, id := r.names(); s.admitsEvent(maxEventBacklog) {
		s.originateEvent(key, eventTopic(receiptEventPrefix, key.ClientID), receiptPayload(key.ClientID, id, &r.Receipt), r.EndedAt)
	}
}

// receiptPayload uses the field names of the API. The digest covers its bytes.
func receiptPayload(client, id string, r *command.Receipt) []byte {
	b := appendJSONString(append(make([]byte, 0, 256), `{"client":`...), client)
	b = appendJSONString(append(b, `,"id":`...), id)
	if r.Topic != "" {
		b = appendJSONString(append(b, `,"topic":`...), r.Topic)
	}
	b = appendJSONString(append(b, `,"state":`...), r.State.String())
	if r.State == command.Delivered {
		b = strconv.AppendUint(append(b, `,"reason_code":`...), uint64(r.Code), 10)
	} else {
		b = appendJSONString(append(b, `,"reason":`...), r.Reason)
	}
	if b = appendJSONTime(append(b, `,"created_at":`...), r.CreatedAt); r.ExpiresAt != 0 {
		b = appendJSONTime(append(b, `,"expires_at":`...), r.ExpiresAt)
	}
	return append(appendJSONTime(append(b, `,"ended_at":`...), r.EndedAt), '}')
}

// receiptsDue returns the message time at which a Tick must forget a receipt, or 0.
func (s *Shard) receiptsDue() int64 {
	if len(s.commands.ended) == 0 {
		return 0
	}
	return s.commands.ended[0].EndedAt + int64(cmp.Or(s.settings.CommandKeepS, command.DefaultCommandKeepS))*1000
}

func (s *Shard) expireReceipts(limit int) {
	for ; limit > 0 && len(s.commands.ended) > 0 && s.receiptsDue() <= s.messageNow(); limit-- {
		s.forgetReceipt(s.commands.ended[0])
	}
}
