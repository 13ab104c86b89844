//go:build !linux

package journal

import "io"

// startWriteback leaves it to the kernel when to write.
func startWriteback(io.Writer) {}

// bootID is unknown, so every crash counts as a power loss.
func bootID() string { return "" }
