package sn

// A DTLS association identifies its device, so the gateway keeps the client ID of a sleeping device for as long as
// the association exists. A plain address may pass to another device, and a forwarder may have any number of
// devices, so Gateway.sleepers remembers those only briefly.

// associate notes that the peer's device is asleep.
func (d *device) associate(clientID string) {
	if d.plain() || d.forwarded {
		return
	}
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	d.g.associated[d.key()] = clientID
}

// associatedSleeper returns the client ID of the device that sleeps on the peer's association, or "".
func (d *device) associatedSleeper() string {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	return d.g.associated[d.key()]
}

// forgetSleeper notes that no device sleeps at the peer.
func (d *device) forgetSleeper() {
	d.g.sleepers.forget(d.key())
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	delete(d.g.associated, d.key())
}
