package transport

import "testing"

func TestClosingTellsOnlyWhoStillWaits(t *testing.T) {
	p := openClients(t, func(*ClientConfig) {})
	mustWrite(t, dialRaw(t, nil, p.Addr()), "\x10")
	c := mustServe(t, p)
	forgotten, forget := c.t.closing()
	awaited, forgetLate := c.t.closing()
	forget()
	_ = c.Close()
	forgetLate() // it must not touch a connection that is closed
	select {
	case <-awaited:
	default:
		t.Error("who waits was not told")
	}
	select {
	case <-forgotten:
		t.Error("the connection has kept a channel that it was to forget")
	default:
	}
	if gone, _ := c.t.closing(); gone != nil {
		t.Error("a closed connection gives a channel that nobody will close")
	}
}
