package qos

import "testing"

func TestImportedPacketIDsCollideWithNoOther(t *testing.T) {
	w, imported := NewWindow(0), []uint16{3, 2, 4, 65535, FirstLocalID, 1, 100, 5}
	for i, pid := range imported {
		w.UsePacketID(uint64(i+1), pid)
	}
	seqs := map[uint16]uint64{}
	for seq := uint64(1); seq <= InboxIDs; seq++ {
		pid, err := w.Send(seq, 1)
		if seqs[pid] = seq; err != nil || seq <= uint64(len(imported)) && pid != imported[seq-1] {
			t.Fatalf("delivery %d has packet ID %d: %v", seq, pid, err)
		}
	}
	for range LocalIDs {
		pid, _ := w.SendLocal(1)
		seqs[pid] = 0
	}
	if len(seqs) != 65535 {
		t.Fatalf("got %d different packet IDs, want all", len(seqs))
	}
	for pid, seq := range seqs {
		if d, err := w.Puback(pid); err != nil || d.Seq != seq {
			t.Fatalf("PUBACK %d finishes %+v, want delivery %d: %v", pid, d, seq, err)
		}
	}
}
