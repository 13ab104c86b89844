package state

// Holdings counts what the summaries of a shard show besides its Stats.
type Holdings struct {
	// Streams counts each stream in the shard of its first partition.
	Streams         uint64 `json:"streams,omitempty"`
	StreamMessages  uint64 `json:"stream_messages,omitempty"`
	DelayedMessages uint64 `json:"delayed_messages,omitempty"`
	// DeadLetters are also part of Stats.InboxMessages.
	DeadLetters uint64 `json:"dead_letters,omitempty"`
}

// Add adds the holdings of another shard.
func (h *Holdings) Add(o Holdings) {
	h.Streams += o.Streams
	h.StreamMessages += o.StreamMessages
	h.DelayedMessages += o.DelayedMessages
	h.DeadLetters += o.DeadLetters
}

// Holdings visits every stream and shared subscription.
func (s *Shard) Holdings() (h Holdings) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.split.Phase.Child() { // its parent reports the same state
		return h
	}
	for st := range s.streams.all {
		if _, delayed := st.role.(*delayedQueue); delayed {
			h.DelayedMessages += st.box.count
		} else if h.StreamMessages += st.box.count; st.part.Index == 0 {
			h.Streams++
		}
	}
	for sh := range s.shares.all {
		if sh.declared != nil {
			h.DeadLetters += sh.declared.dead.box.count
		}
	}
	return h
}
