//go:build !planted

package state

// planted tells whether a bug is planted on purpose: in this build there is none, and what asks for one is
// not compiled.
func planted(string) bool { return false }

// isRepeat tells whether a batch of the lane was applied before.
func (l *lane) isRepeat(seq uint64) bool { return seq <= l.last }

// firstReady is the member that was served longest ago.
func firstReady(h readyHeap) *member { return h[0] }
