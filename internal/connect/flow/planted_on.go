//go:build planted

package flow

import "os"

// planted reports whether FLOTILLA_PLANTED names this bug. integration/connect must notice each one.
func planted(bug string) bool { return os.Getenv("FLOTILLA_PLANTED") == bug }
