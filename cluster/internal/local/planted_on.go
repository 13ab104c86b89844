//go:build planted

package local

import "os"

// Planted reports whether this process has a bug on purpose: the one that FLOTILLA_PLANTED
// names. The test suites must notice each of them (TestPlanted in integration/planted).
func Planted(bug string) bool { return os.Getenv("FLOTILLA_PLANTED") == bug }
