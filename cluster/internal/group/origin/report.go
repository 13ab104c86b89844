package origin

import (
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// How a pump tells its machine what every target has confirmed, and then forgets these entries itself.

// queueReportLocked marks an entry as confirmed, and adds it to the next report.
func (p *Pump) queueReportLocked(it *item) {
	it.state = stateConfirmed
	p.confirmedBytes += it.bytes
	p.urgent = p.urgent || p.confirmedBytes >= reportBytes
	if p.confirmed = append(p.confirmed, it.seq); len(p.confirmed) == 1 {
		p.confirmedSince = time.Now()
	}
}

// report tells the machine which entries are confirmed, once there are enough of them
// or the first one has waited long enough. It returns how long the others may wait.
func (p *Pump) report() time.Duration {
	p.mu.Lock()
	if p.reports >= maxReports || p.reports > 0 && !p.urgent || len(p.confirmed) == 0 || p.pause.active() {
		p.mu.Unlock()
		return 0
	}
	if age := time.Since(p.confirmedSince); age < reportEvery && len(p.confirmed) < reportMax && !p.urgent {
		p.mu.Unlock()
		return reportEvery - age
	}
	var done []command.Range
	slices.Sort(p.confirmed)
	for _, seq := range p.confirmed {
		i, _ := p.findLocked(seq)
		p.items[i].state = stateReported
		done = command.AppendSeq(done, seq)
	}
	tell := p.TellLater
	if p.urgent || len(p.confirmed) >= reportMax {
		tell = p.tell
	}
	p.reports++
	p.confirmed, p.confirmedBytes, p.urgent = p.confirmed[:0], 0, false
	p.mu.Unlock()
	tell(command.AppendOriginDone(nil, &command.OriginDone{Seqs: done}), func(err error) { p.reported(done, err) })
	return 0
}

// reported takes the outcome of a report. After an error the entries are reported again.
func (p *Pump) reported(seqs []command.Range, err error) {
	p.mu.Lock()
	p.reports--
	for _, r := range seqs {
		for i, _ := p.findLocked(r.From); i < len(p.items) && p.items[i].seq <= r.To; i++ {
			switch it := &p.items[i]; {
			case it.state != stateReported:
			case err == nil:
				it.state = stateForgotten
				p.forgotten++
				p.untrackRetainedLocked(it)
				p.notifyLocked(it.seq)
			default:
				p.queueReportLocked(it)
			}
		}
	}
	p.compactLocked()
	p.mu.Unlock()
	p.Wake()
}

// compactLocked drops forgotten entries from the front of the list, and all others once they are half of it.
func (p *Pump) compactLocked() {
	n := 0
	for n < len(p.items) && p.items[n].state == stateForgotten {
		n++
	}
	p.items, p.open, p.forgotten = p.items[n:], p.open-n, p.forgotten-n
	if p.forgotten < 1024 || p.forgotten < len(p.items)/2 {
		return
	}
	p.items = slices.DeleteFunc(p.items, func(it item) bool { return it.state == stateForgotten })
	p.forgotten, p.open = 0, 0
	p.advanceLocked()
}
