package route

import "testing"

// A table that lacks one change must not pass for complete, or a fenced gateway would route without it.
func TestTableRefusesChangesAfterAGap_I5(t *testing.T) {
	g, table := new(fakeGateways), NewTable()
	table.Begin(1)
	deliver := func(i int) error {
		f, err := DecodeFrame(AppendFrame(nil, &g.frames[i].frame))
		if err != nil {
			t.Fatal(err)
		}
		return table.Handle(&f)
	}
	f := newTestFeed(g, 10)
	f.SetGateways(map[string]uint64{"a": 1}, true)
	if err := deliver(0); err != nil {
		t.Fatal(err)
	}
	g.answer("a", nil)
	for index := uint64(11); index <= 13; index++ {
		f.Publish(index, change("x"))
	}
	if err := deliver(0); err != nil || !table.Reaches(map[uint32]uint64{1: 11}) {
		t.Fatalf("the first change was not applied: %v", err)
	}
	if err := deliver(2); err == nil || table.Reaches(map[uint32]uint64{1: 12}) {
		t.Errorf("the table has reached 12 without that change (error %v)", err)
	}
}

func TestExcuseCoversOneProcessUpToOneIndex_I5(t *testing.T) {
	f := newTestFeed(new(fakeGateways), 10)
	f.SetGateways(map[string]uint64{"a": 2}, true)
	f.Publish(11, change("x"))
	f.Publish(12, change("y"))
	first, second := waited(f, 11), waited(f, 12)
	if f.Excuse(map[string]uint64{"a": 1}, 12); *first == nil {
		t.Error("the excuse of an earlier process has ended the wait")
	}
	if f.Excuse(map[string]uint64{"a": 2}, 11); *first != nil || *second == nil {
		t.Errorf("excused up to 11: the wait for 11 has %v, that for 12 has %v", *first, *second)
	}
}
