package session

// settleClose runs before the socket closes. A client takes the close after its DISCONNECT as the confirmation of
// that packet and of its acknowledgements, so no later takeover may override them (I8, I15). If the commit is not
// confirmed, the connection is reset instead.
func (c *Conn) settleClose() {
	ref := c.params.ref
	if d := c.params.meta.device; d != nil {
		ref = d.ref // an empty wake has no other
	}
	if ref.Epoch == 0 {
		return
	}
	switch kind := c.life.closeCause().kind; {
	case kind == closeClient:
		err := c.srv.be.Sessions.AwaitDisconnect(c.srv.lifetime, ref)
		if nc, ok := c.deps.nc.(interface{ Reset() }); ok && err != nil {
			nc.Reset()
		}
	case kind == closeTakeover && !c.life.yielded.Load():
		c.srv.be.Sessions.Replaced(ref)
	}
}
