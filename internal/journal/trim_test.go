package journal

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestJournalRecoversWhenItsFilesAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "journal")
		j := open(t, Config{Dir: dir})
		lost := time.Now().UnixNano()
		j.Append(&Record{Kind: Connected, Client: "c", ID: 1})
		pass(2 * time.Second)
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		pass(10 * time.Second)
		if j.Bytes() != 0 {
			t.Errorf("the journal still counts %d bytes", j.Bytes())
		}
		j.Append(&Record{Kind: Connected, Client: "c", ID: 2})
		j.Close()

		p := ask(t, open(t, Config{Dir: dir}), Query{Client: "c"})
		if len(p.Records) != 1 || p.Records[0].ID != 2 || !covered(p, GapDamaged, lost) {
			t.Errorf("got %+v", p)
		}
	})
}

func TestEvictFreesOnlyAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, at := t.TempDir(), time.Now().UnixNano()
		j := open(t, Config{Dir: dir})
		j.Append(&Record{Kind: Connected, Client: "c"})
		j.Close()
		pass(time.Minute)
		size := dirSize(t, dir)
		evict := func(free int64) int64 { return Evict(dir, func() (int64, error) { return free, nil }, time.Now) }
		if freed := evict(size); freed != 0 || dirSize(t, dir) != size {
			t.Fatalf("freed %d bytes on a disk with space", freed)
		}
		if freed := evict(0); freed != size || dirSize(t, dir) != 0 {
			t.Fatalf("freed %d of %d bytes on a full disk", freed, size)
		}
		if p := ask(t, open(t, Config{Dir: dir}), Query{}); !covered(p, GapDiskFull, at) {
			t.Errorf("the gaps are %+v", p.Gaps)
		}
	})
}
