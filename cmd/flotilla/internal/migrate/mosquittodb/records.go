package mosquittodb

import (
	"encoding/binary"
	"math/bits"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The types of records.
const (
	recordHeader = 1 + iota
	recordMessage
	recordQueued
	recordRetained
	recordSubscription
	recordSession
)

// The states of an outgoing queue entry. In all others, a message with QoS 1 or 2 may have been sent.
const (
	stateResendPubrel = 6
	stateAwaitPubcomp = 9
	stateQueued       = 11
)

// parser builds the index of a file.
type parser struct {
	*File
	format uint32
	byID   map[string]*session
	// leaked is the user name that the previous session has wrongly been given; see username.
	leaked                        string
	hasOutgoing, hasSubscriptions bool
}

// message is the content of a message record. It aliases the record.
type message struct {
	view.ImportMessage
	id        uint64
	expiresAt int64 // in Unix seconds, or 0
}

func (m *message) isSystem() bool { return m.Topic == "$SYS" || strings.HasPrefix(m.Topic, "$SYS/") }

// record adds a record to the index, and returns what is wrong with it, if anything.
func (p *parser) record(kind uint32, body []byte, loc location) string {
	d := &fields{b: body}
	switch kind {
	case recordHeader:
		d.take(8)
		p.AtShutdown = d.number(1) != 0
		d.need(d.number(1) == 8, "an unsupported size of message IDs")
		d.take(min(uint64(len(d.b)), 6))
	case recordMessage:
		m := d.message()
		_, repeated := p.messages[m.id]
		d.need(!repeated, "the ID of an earlier message")
		loc.lacksRetained, loc.referenced = m.Retain, m.isSystem()
		p.messages[m.id] = loc
	case recordQueued:
		p.queued(d)
	case recordRetained:
		id := d.number(8)
		p.refer(id, false)
		p.retained = append(p.retained, id)
	case recordSubscription:
		p.subscription(d)
	case recordSession:
		p.session(d)
	}
	d.need(len(d.b) == 0, "more bytes than its fields")
	return d.problem
}

// refer notes a reference to a message, and returns the size of its record.
func (p *parser) refer(id uint64, outgoing bool) uint32 {
	loc, ok := p.messages[id]
	if ok {
		loc.referenced, loc.lacksRetained = true, loc.lacksRetained && outgoing
		p.messages[id] = loc
	}
	return loc.size
}

// sessionOf returns the session of a client ID. One without a record of its own ends with its connection.
func (p *parser) sessionOf(clientID string) *session {
	s := p.byID[clientID]
	if s == nil {
		s = &session{clientID: clientID}
		p.byID[clientID], p.sessions = s, append(p.sessions, s)
	}
	return s
}

func (p *parser) session(d *fields) {
	expiresAt, expiryS := d.time(), uint32(d.number(4))
	d.take(2)
	idLen, userLen := d.number(2), uint64(0)
	if p.format >= 6 {
		d.take(2)
		if userLen = d.number(2); uint64(len(d.b)) != idLen+userLen { // 32-bit x86 has no padding
			d.take(4)
		}
	}
	clientID := d.text(idLen)
	d.need(p.byID[clientID] == nil, "the client ID of an earlier session")
	s := p.sessionOf(clientID)
	s.expiresAt, s.expiryS, s.username = expiresAt, expiryS, p.username(string(d.take(userLen)))
}

// username returns "" unless a stored name can be trusted. For an anonymous session, some versions, such as 2.0.11,
// repeat the name of the previous session, with the two bytes of its length swapped. The name is then followed by a
// null character and arbitrary memory. A second anonymous session swaps them back, and looks like one of that user.
func (p *parser) username(stored string) string {
	name, _, overlong := strings.Cut(stored, "\x00")
	doubtful := overlong || name == p.leaked || !utf8.ValidString(name)
	if p.leaked = ""; overlong {
		p.leaked = name
	}
	if doubtful {
		return ""
	}
	return name
}

func (p *parser) queued(d *fields) {
	q := queued{message: d.number(8), packetID: uint16(d.number(2))}
	idLen := d.number(2)
	q.qos, q.state, q.retain = d.qos(), byte(d.number(1)), d.number(1)>>4 != 0
	direction := d.number(1)
	d.need(direction <= 1 && q.state <= stateQueued, "an unknown state")
	q.inbound = direction == 0
	s := p.sessionOf(d.text(idLen))
	if props := d.properties(); len(props) > 0 {
		id, n := binary.Uvarint(props[1:])
		d.need(props[0] == byte(mqtt.PropSubscriptionID) && n == len(props)-1 && id <= mqtt.MaxRemaining, "invalid properties")
		q.subscriptionID = uint32(id)
	}
	s.queue, s.bytes = append(s.queue, q), s.bytes+uint64(p.refer(q.message, !q.inbound))
	p.hasOutgoing = p.hasOutgoing || !q.inbound
}

func (p *parser) subscription(d *fields) {
	u := view.NewSubscription{SubscriptionID: uint32(d.number(4))}
	idLen, filterLen := d.number(2), d.number(2)
	u.QoS = d.qos()
	options := byte(d.number(1))
	u.NoLocal, u.RetainAsPublished, u.RetainHandling = options&4 != 0, options&8 != 0, options>>4&3
	d.take(2)
	s := p.sessionOf(d.text(idLen))
	u.Filter = d.text(filterLen)
	d.need(u.Filter != "" && u.RetainHandling <= 2 && u.SubscriptionID <= mqtt.MaxRemaining, "an invalid subscription")
	s.subs, p.hasSubscriptions = append(s.subs, u), true
}

// fields reads a record, and keeps its first problem.
type fields struct {
	b       []byte
	problem string
}

func (d *fields) need(ok bool, problem string) {
	if !ok && d.problem == "" {
		d.problem = problem
	}
}

func (d *fields) take(n uint64) (b []byte) {
	if d.need(n <= uint64(len(d.b)), "fewer bytes than its fields"); d.problem == "" {
		b, d.b = d.b[:n], d.b[n:]
	}
	return b
}

// number reads a big-endian number. Message IDs are only compared, so their byte order does not matter.
func (d *fields) number(size uint64) (n uint64) {
	for _, b := range d.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (d *fields) qos() byte {
	qos := byte(d.number(1))
	d.need(qos <= 2, "a QoS above 2")
	return qos
}

// time reads Unix seconds in either byte order. The wrong order nearly always gives a time beyond the year 2500. A
// writer whose times have 32 bits stores a negative one after 2038.
func (d *fields) time() int64 {
	stored := d.number(8)
	for _, t := range []int64{int64(bits.ReverseBytes64(stored)), int64(stored)} {
		switch {
		case t >= 0 && t < 1<<34:
			return t
		case t < 0 && t >= -1<<31:
			return t + 1<<32
		}
	}
	d.need(false, "an impossible expiry time")
	return 0
}

func (d *fields) text(n uint64) string {
	s := string(d.take(n))
	d.need(utf8.ValidString(s) && !strings.ContainsRune(s, 0), "a name that is not valid UTF-8")
	return s
}

// properties reads the optional end of a record.
func (d *fields) properties() []byte {
	if len(d.b) == 0 {
		return nil
	}
	length, n := binary.Uvarint(d.b)
	d.need(n > 0, "invalid properties")
	d.take(uint64(n))
	return d.take(length)
}

func (d *fields) message() message {
	m := message{id: d.number(8), expiresAt: d.time()}
	payloadLen := d.number(4)
	d.take(2)
	idLen, userLen, topicLen := d.number(2), d.number(2), d.number(2)
	d.take(2)
	m.QoS, m.Retain, m.Publisher = d.qos(), d.number(1) != 0, d.text(idLen)
	d.take(userLen)
	m.Topic, m.Payload, m.Properties = d.text(topicLen), d.take(payloadLen), d.properties()
	return m
}
