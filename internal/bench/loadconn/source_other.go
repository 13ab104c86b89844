//go:build !linux

package loadconn

import "net"

// spreadSource does nothing, because other systems may have only one loopback address.
func spreadSource(*net.Dialer, string, int) {}

// DescriptorLimit returns the number of files that this process may have open.
func DescriptorLimit() int { return assumedDescriptors }
