package origin

import "time"

const (
	// overdueAfter is the age at which an unanswered entry leaves the window, so that an unavailable target
	// does not hold up the entries for the others. The entry stays in its lanes, which keeps the order.
	overdueAfter = 250 * time.Millisecond
	// overdueScan is the shortest interval between two searches for such entries.
	overdueScan = 50 * time.Millisecond
	// maxOverdueBytes and the memory budget limit their size, and maxSpan their number. Further entries stay in the window.
	maxOverdueBytes = 256 << 20
)

// overdue counts the entries that are sent and unanswered, but are no longer part of the window.
type overdue struct {
	entries, bytes int
	scanned        time.Time
}

// markOverdueLocked moves the entries that have waited for overdueAfter out of the window.
func (p *Pump) markOverdueLocked() {
	now := time.Now()
	if now.Sub(p.overdue.scanned) < overdueScan {
		return
	}
	p.overdue.scanned = now
	for i := p.open; i < len(p.items) && p.overdue.bytes < maxOverdueBytes && !p.Memory.OverdueFull(); i++ {
		if it := &p.items[i]; it.state == stateSent && !it.overdue && now.Sub(it.sentAt) >= overdueAfter {
			p.uncountLocked(it)
			it.overdue = true
			p.overdue.entries++
			p.overdue.bytes += it.bytes
			p.Memory.AddOverdue(it.bytes)
		}
	}
}

// uncountLocked removes a sent entry from the window, or from the overdue entries.
func (p *Pump) uncountLocked(it *item) {
	if it.overdue {
		it.overdue = false
		p.overdue.entries--
		p.overdue.bytes -= it.bytes
		p.Memory.AddOverdue(-it.bytes)
		return
	}
	p.underWay--
	p.bytes -= it.bytes
}

// leaveBudget returns the overdue entries to the budget when the pump stops, because some may never be answered.
func (p *Pump) leaveBudget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Memory.AddOverdue(-p.overdue.bytes)
	p.Memory = nil
}
