package resource

import (
	"os"
	"testing"
)

func TestOpenFilesCountsNewFiles(t *testing.T) {
	before := OpenFiles()
	for range 20 {
		f, err := os.Open(os.DevNull)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
	}
	if after := OpenFiles(); before < 3 || after < before+20 || after > before+25 { // the runtime may open some
		t.Errorf("%d open files, and %d after opening 20", before, after)
	}
}

func TestResidentMemoryIsInBytes(t *testing.T) {
	if n := ResidentMemory(); n < 1<<20 || n > MachineMemory() {
		t.Errorf("the resident set has %d bytes", n)
	}
}
