//go:build !unix

package resource

import "time"

// CPUTime returns 0, because nodes do not run on this operating system.
func CPUTime() time.Duration { return 0 }
