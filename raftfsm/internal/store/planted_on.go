//go:build planted

package store

import "os"

// planted tells whether this process has a bug on purpose: the one that FLOTILLA_PLANTED names. The suites
// must notice each (TestPlanted in integration/planted).
func planted(bug string) bool { return os.Getenv("FLOTILLA_PLANTED") == bug }
