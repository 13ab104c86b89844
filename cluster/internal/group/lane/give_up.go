package lane

import "time"

// SetGiveUp changes how long callers wait for an outcome.
func (l *Lane) SetGiveUp(d time.Duration) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.giveUpAfter = d
}
