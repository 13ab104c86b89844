//go:build !linux

package reconnect

import "net"

// spreadSource does nothing, because other systems may have only one loopback address.
func spreadSource(*net.Dialer, string, int) {}

func descriptorLimit() int { return assumedDescriptors }
