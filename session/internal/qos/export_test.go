package qos

// IDs returns the number of unreleased QoS 2 ids.
func (in *Inbound) IDs() int { return len(in.ids) }
