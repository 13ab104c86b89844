package checker

import "fmt"

// verdict is what a CONNACK may say about the session.
type verdict byte

const (
	mustBeAbsent  verdict = 1
	mustBePresent verdict = 2
	mayBePresent  verdict = 3
)

// sessionModel follows one session id through its connections, in the order of their CONNECTs.
type sessionModel struct {
	state     verdict // of the committed state; 0 is absent
	expiry    uint32
	conn      int32 // the last connection that was answered
	open      bool
	lastOpen  int64 // its CONNECT
	lastClose int64
	lastTry   int64 // the last CONNECT
	since     int64 // the CONNACK that created the session or changed its expiry
}

// expirySlack is how long before the client the broker may consider a connection ended during a fault (U3).
const expirySlack = int64(10e9)

// connect returns what the answer may say, and until when the session that was there surely existed.
func (m *sessionModel) connect(e *Event, t *timeline) (v verdict, surely int64) {
	before := m.before(e, t)
	m.lastTry = e.T
	surely = forever
	if before != mustBePresent && !m.open && m.expiry != Never {
		surely = m.lastClose
	}
	v = before
	if e.Clean {
		v = mustBeAbsent
	}
	if answered(e) {
		if !e.Present || e.Expiry != m.expiry {
			m.since = e.End
		}
		m.state, m.expiry, m.conn, m.open, m.lastOpen = mustBePresent, e.Expiry, e.Conn, true, e.T
		return v, surely
	}
	// The CONNECT may or may not have been committed (U1).
	switch {
	case e.Expiry == 0 && before != mustBeAbsent, e.Expiry != 0 && before == mustBeAbsent:
		m.state = mayBePresent
	case before == mustBePresent && e.Expiry != m.expiry:
		m.state = mayBePresent
	default:
		m.state = before
	}
	return v, surely
}

// before is what the cluster holds when a CONNECT reaches it.
func (m *sessionModel) before(e *Event, t *timeline) verdict {
	switch {
	case m.state == 0 || m.state == mustBeAbsent || m.state == mustBePresent && m.expiry == 0:
		return mustBeAbsent
	case m.state == mayBePresent || m.open || m.expiry == Never:
		return m.state
	}
	end := e.End
	if end == 0 {
		end = e.T
	}
	life := int64(m.expiry) * 1e9
	early := t.slack()
	if t.disturbed(m.lastClose, m.lastClose) {
		early = expirySlack
	}
	switch {
	case e.T > t.deadline(max(m.lastClose, m.lastTry), life):
		return mustBeAbsent
	case end > t.notBefore(max(m.lastOpen-t.slack(), m.lastClose-min(early, life/2)), life):
		return mayBePresent
	}
	return m.state
}

// restore makes the session uncertain, unless the backup certainly has it as it is (E12).
func (m *sessionModel) restore(b rollback) {
	if m.since > b.backup || m.expiry != Never && m.expiry != 0 {
		m.state = mayBePresent
	}
}

// close notes the end of a connection and tells whether it ended a transient session.
func (m *sessionModel) close(e *Event) (ended bool) {
	if e.Conn != m.conn || !m.open {
		return false
	}
	m.open, m.lastClose = false, e.T
	return m.state == mustBePresent && m.expiry == 0
}

// checkSessions holds I10: the flag in CONNACK is true.
func (x *index) checkSessions(r *Report) {
	for _, c := range x.clients {
		for _, k := range c.conns {
			e := k.Event
			if !answered(e) {
				continue
			}
			r.Connects++
			switch {
			case k.verdict == mayBePresent:
				r.exempt(uncertainEnd)
			case k.verdict == mustBePresent && !e.Present:
				r.add("I10", fmt.Sprintf("%s connected to %s: session present is 0, and the session was committed and had not expired", c.name, e.Node), x.around(c, e)...)
			case k.verdict == mustBeAbsent && e.Present:
				r.add("I10", fmt.Sprintf("%s connected to %s: session present is 1, and no session could exist", c.name, e.Node), x.around(c, e)...)
			}
		}
	}
}

// around is the connection events of a client next to one of them.
func (x *index) around(c *client, e *Event) []*Event {
	var slice []*Event
	for i, other := range c.conns {
		if other.Event == e || i+1 < len(c.conns) && c.conns[i+1].Event == e {
			slice = append(slice, other.Event)
			if end := c.closed[other.Conn]; end != nil && end.T <= e.T {
				slice = append(slice, end)
			}
		}
	}
	return slice
}
