package checker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// The kinds of events about device commands and idempotency keys. Client is the recipient. A request without an End
// may take effect at any later time.
//
// The history must be complete: before its end and before each restore, the faults stop, the recipients stay connected,
// and the backend waits until each receipt is final and each confirmed publish has arrived.
const (
	CommandRequest Kind = "command"  // sends or cancels a command, or reads its receipt
	KeyedPublish   Kind = "keyed"    // one attempt of a publish with an idempotency key
	Received       Kind = "received" // the PUBLISH of a command or of a keyed message has arrived
)

// CommandFields are the details of those events.
type CommandFields struct {
	// ID is the command ID or the idempotency key.
	ID string `json:"id"`
	// Method is PUT, DELETE or GET in a CommandRequest.
	Method string `json:"method,omitempty"`
	// Created means that the response calls the ID or the key new.
	Created bool `json:"created,omitempty"`
	// State and Reason are those of the receipt, whose reason code is Event.Code. State is empty if there is none.
	State  string `json:"state,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Identity is what all responses must agree on: the creation time of a receipt, or the ID of a keyed message.
	Identity string `json:"identity,omitempty"`
	// DialedAt is when the connection of a Received event began. Acked means that the client has answered with Event.Code.
	DialedAt int64 `json:"dialed,omitempty"`
	Acked    bool  `json:"acked,omitempty"`
}

// The states of a receipt that have rules of their own.
const (
	statePending     = "pending"
	stateDelivered   = "delivered"
	stateUndelivered = "undelivered"
)

// commandLife is what one cluster is accountable for about one ID: the events since the last restore, and the earlier
// ones that preceded the backup. Its lists are in the order of the invocations.
type commandLife struct {
	x    *index
	r    *Report
	name string
	// rule is I58 for a command, and I60 for a keyed publish.
	rule              string
	answers, received []*Event
	// undone has the events that a restore may have rolled back (E12).
	undone []*Event
	// inBackup means that a response has shown the ID to exist before the backup began.
	inBackup bool
}

// checkCommands checks I58 to I60.
func (x *index) checkCommands(r *Report) {
	byName := map[string][]*Event{}
	for _, e := range x.commandEvents {
		name := fmt.Sprintf("%s of %s", e.Command.ID, e.Client)
		byName[name] = append(byName[name], e)
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		events := byName[name]
		for era := x.era(events[0].T); era <= len(x.rollbacks); era++ {
			switch c := x.commandLife(r, name, events, era); {
			case c.rule == "I58":
				c.checkOnce()
				c.checkReceipts()
			case !c.inBackup && slices.ContainsFunc(c.undone, x.precedesEndOfBackup):
				r.exempt(restored) // the key and the queued message are in different shards, and the backup may have only one
			default:
				c.checkOnce()
				c.checkArrival()
			}
		}
	}
}

func (x *index) commandLife(r *Report, name string, events []*Event, era int) *commandLife {
	c := &commandLife{x: x, r: r, name: name, rule: "I58"}
	for _, e := range events {
		if e.Kind == KeyedPublish {
			c.rule = "I60"
		}
		end := e.T
		if e.Kind != Received {
			end = cmp.Or(e.End, forever)
		}
		switch of := x.era(e.T); {
		case of > era:
		case of < era && x.undone(e.T, end):
			c.undone = append(c.undone, e)
		case e.Kind == Received:
			c.received = append(c.received, e)
		case e.End != 0:
			c.answers = append(c.answers, e)
			c.inBackup = c.inBackup || of < era && e.Command.Identity != ""
		}
	}
	return c
}

// precedesEndOfBackup reports whether a backup can have the effect of an event.
func (x *index) precedesEndOfBackup(e *Event) bool {
	return slices.ContainsFunc(x.backups, func(b *Event) bool { return x.era(b.T) == x.era(e.T) && e.T < b.End })
}

func (c *commandLife) fail(rule, text string, slice ...*Event) {
	c.r.add(rule, c.name+" "+text, slice...)
}

// checkOnce checks that the ID was queued at most once.
func (c *commandLife) checkOnce() {
	for i, b := range c.answers {
		for _, a := range c.answers[:i] {
			was, is := a.Command, b.Command
			switch follows := a.End < b.T; {
			case was.Identity == "":
			case is.Created && (was.Created || follows):
				c.fail(c.rule, "was created although it existed", a, b)
			case is.Identity != was.Identity && (is.Identity != "" || follows):
				c.fail(c.rule, "was forgotten or replaced", a, b)
			}
		}
	}
	for i := 1; i < len(c.received); i++ {
		if a, b := c.received[i-1], c.received[i]; b.Dup && b.PacketID == a.PacketID && b.Conn != a.Conn {
			c.r.exempt(subscriberLeft)
		} else {
			c.fail(c.rule, "arrived as two queue entries", a, b)
		}
	}
}

// arrived reports whether the cluster can know of a reception that meets a condition.
func (c *commandLife) arrived(meets func(*Event) bool) bool {
	return slices.ContainsFunc(c.received, meets) ||
		slices.ContainsFunc(c.undone, func(e *Event) bool { return e.Kind == Received && c.x.precedesEndOfBackup(e) && meets(e) })
}

func (c *commandLife) checkArrival() {
	if len(c.answers) == 0 {
		return
	}
	c.r.Commands["keyed publish"]++
	if !c.arrived(func(*Event) bool { return true }) {
		c.fail("I60", "was confirmed and never arrived", c.answers[0])
	}
}

// checkReceipts checks I59.
func (c *commandLife) checkReceipts() {
	c.checkExpiry()
	var final *Event
	for _, e := range c.answers {
		switch is := e.Command; {
		case is.State == "":
		case is.State == statePending:
			if final != nil && final.End < e.T {
				c.fail("I59", "is pending again", final, e)
			}
		case final == nil:
			final = e
		case is.State != final.Command.State || is.Reason != final.Command.Reason || e.Code != final.Code:
			c.fail("I59", "has changed its final state", final, e)
		}
	}
	if final != nil {
		c.checkFinal(final)
	} else if n := len(c.answers); n > 0 && c.answers[n-1].Command.State == statePending {
		c.fail("I59", "stays pending although its client is connected", c.answers[n-1])
	}
}

// checkFinal compares the first response that has a final state with what the client has seen.
func (c *commandLife) checkFinal(final *Event) {
	state := final.Command.State
	c.r.Commands[state+"/"+cmp.Or(final.Command.Reason, fmt.Sprint(final.Code))]++
	if state == stateDelivered && !c.arrived(func(d *Event) bool { return d.Command.Acked && d.Code == final.Code }) {
		c.fail("I59", "is delivered, but the client has sent no such PUBACK", final)
	}
	for _, d := range c.received {
		if state == stateUndelivered {
			c.fail("I59", "is undelivered, but has arrived", final, d)
		} else if d.Command.DialedAt > final.End {
			c.fail("I59", "was sent by a connection that began after its final state", final, d)
		}
	}
	for _, d := range c.undone {
		switch {
		case d.Kind != Received || state != stateUndelivered:
		case c.inBackup:
			c.fail("I59", "is undelivered, but was pending in the backup and arrived before the restore", final, d)
		default:
			c.r.exempt(restored)
		}
	}
}

// checkExpiry checks that no connection sends a command that had expired when it began, even with DUP.
func (c *commandLife) checkExpiry() {
	i := slices.IndexFunc(c.answers, func(e *Event) bool { return e.Command.State != "" })
	if i < 0 || c.answers[i].Lifetime == 0 {
		return
	}
	stored := c.answers[i]
	expired := stored.End + int64(stored.Lifetime)*1e9 + settling + c.x.standstill
	for _, d := range c.received {
		if d.Command.DialedAt > expired && !c.x.mayMissOutage(stored.T, d.T) {
			c.fail("I59", "was sent by a connection that began after its expiry", stored, d)
		}
	}
}
