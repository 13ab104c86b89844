package sys

// LookAtClocks does now what a node does every 10 s.
func (s *Topics) LookAtClocks() { s.askAll() }
