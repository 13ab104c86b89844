//go:build planted

package publish

import "os"

// planted reports whether FLOTILLA_PLANTED names this injected bug.
func planted(bug string) bool { return os.Getenv("FLOTILLA_PLANTED") == bug }
