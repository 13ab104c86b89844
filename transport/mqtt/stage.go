package mqtt

// StageFrom is the size in bytes above which a packet goes to the Stager. A Reader buffers smaller ones itself.
const StageFrom = busyBuffer

// Stager decides when and where a large packet is read.
type Stager interface {
	// Stage is called before the body of a packet is read, and may block. After an error, Next may be called again.
	Stage(Large) (Stage, error)
}

// Large describes a packet of more than StageFrom bytes.
type Large struct {
	Type Type
	QoS  byte // of a PUBLISH
	Size int  // on the wire, in bytes
	// Kept is how many bytes the Stage gets. That is the whole packet, unless its payload is spooled. It is then
	// what precedes the payload, or 0 if that is small.
	Kept int
}

// Stage holds one large packet while it arrives and while it is handled.
type Stage interface {
	// Add appends the next bytes of the packet.
	Add(b []byte)
	// End returns the added bytes when the whole packet has arrived, and may block. They are valid until Close. After an
	// error, Next may be called again.
	End() ([]byte, error)
	// Close is called once, when nothing refers to the packet any more.
	Close()
}

// SetStager passes all further large packets to s. Without a Stager, the buffer grows as their bytes arrive.
func (r *Reader) SetStager(s Stager) { r.stager = s }

// Stage returns the Stage of the current packet, or nil.
func (r *Reader) Stage() Stage { return r.stage }

// Release closes the Stage of the packet that Next has returned last, which Next otherwise does. That packet is
// then invalid. If a large packet is incomplete, the Reader must not be used afterwards.
func (r *Reader) Release() {
	if r.stage != nil {
		r.forget()
		r.stage.Close()
		r.stage = nil
	}
}

// forget drops the references of the reused PUBLISH, so that an idle connection keeps no buffer and no file.
func (r *Reader) forget() {
	r.pub.Topic, r.pub.Payload, r.pub.Props, r.pub.Content = nil, nil, nil, nil
}

// stages reports whether size bytes of a packet go to a Stage.
func (r *Reader) stages(first byte, size int) bool {
	return size > StageFrom && r.stager != nil && (!r.discarding || Type(first>>4) == TypePublish)
}

// beginStage gives the packet of s its Stage.
func (r *Reader) beginStage(s *spooling) (err error) {
	if r.discarding {
		r.stage = discard{}
		return nil
	}
	stage, err := r.stager.Stage(Large{Type: Type(s.first >> 4), QoS: s.qos(), Size: s.left, Kept: s.kept})
	if err == nil {
		r.stage = stage
	}
	return err
}

// endStage returns the packet of s, all of which has arrived.
func (r *Reader) endStage(s *spooling) (Packet, error) {
	b, err := r.stage.End()
	switch {
	case err != nil && r.discarding && Type(s.first>>4) == TypePublish:
		r.spool, r.pub = nil, Publish{QoS: s.qos(), Content: discard{}}
		return &r.pub, nil
	case err != nil:
		return nil, err
	}
	if r.spool = nil; len(b) == 0 { // it was decoded before its payload
		return &r.pub, nil
	}
	return r.decode(b, s.hdr)
}
