package local

// Phase is where a process stands in its life. It has two parts, and Take is the only way to change them.
// The stage belongs to the process and only goes forward. The duty follows what operators have decided.
//
//	stage   starting --Serve--> serving --Stop--> stopping      (Stop also from starting)
//	duty    present --Drain--> drained --Retire--> retired      (Retire also from present)
//	        retired --Reinstate--> drained                      (not while stopping)
//	        drained, retired --Undrain--> present               (not while stopping)
//
// Each stage goes with each duty, because a node can be drained or removed while it is down.
type Phase struct {
	stage stage
	duty  duty
}

type stage uint8

const (
	starting stage = iota
	serving
	stopping
)

type duty uint8

const (
	present duty = iota
	drained
	retired
)

// Serving reports whether the start is over and the stop has not begun.
func (p Phase) Serving() bool { return p.stage == serving }

// Stopping reports whether the process is ending, or has ended.
func (p Phase) Stopping() bool { return p.stage == stopping }

// Away reports whether the node is drained or retired, so that it takes no clients.
func (p Phase) Away() bool { return p.duty != present }

// Retired reports whether the node has given its lease back and asks for no new one.
func (p Phase) Retired() bool { return p.duty == retired }

// Step leads from one phase to the next.
type Step uint8

// The steps in the life of a process.
const (
	Serve     Step = iota + 1 // the start is over
	Drain                     // an operator sends the clients away
	Retire                    // the lease is given back, at the end of a removal or of a stop
	Reinstate                 // a removal was cancelled, and the node is drained as before
	Undrain                   // clients may come again
	Stop                      // the process ends
)

// after returns the phase that a step leads to. A step that is not allowed changes nothing.
func (p Phase) after(s Step) Phase {
	switch {
	case s == Serve && p.stage == starting:
		p.stage = serving
	case s == Stop:
		p.stage = stopping
	case s == Drain && p.duty == present, s == Reinstate && p.duty == retired && p.stage != stopping:
		p.duty = drained
	case s == Retire:
		p.duty = retired
	case s == Undrain && p.stage != stopping:
		p.duty = present
	}
	return p
}

// Phase returns the phase of this process.
func (l *Node) Phase() Phase { return phaseAt(l.phase.Load()) }

// Take takes a step if the phase allows it, and reports whether the phase has changed.
func (l *Node) Take(s Step) bool {
	for {
		old := l.phase.Load()
		next := phaseAt(old).after(s)
		if l.phase.CompareAndSwap(old, &next) {
			return next != phaseAt(old)
		}
	}
}

// phaseAt returns *p, or the first phase if p is nil.
func phaseAt(p *Phase) Phase {
	if p == nil {
		return Phase{}
	}
	return *p
}
