package qos

// StartLocalAt sets the position of the first connection-scoped delivery, and with it its packet ID. It has no
// effect after that delivery. Positions are those of Progress.
func (w *Window) StartLocalAt(position uint64) {
	if w.local.f.next == 0 {
		w.local.f.next = position
	}
}

// ShiftInboxIDs gives the inbox delivery seq the packet ID of seq+by. It must precede the first delivery, and all
// connections of a session must use the same shift.
func (w *Window) ShiftInboxIDs(by uint64) { w.shift = uint16(by % InboxIDs) }
