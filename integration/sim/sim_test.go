package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

// realLimit is how long a seed may take in real time: a wedged cluster spins in fake time for ever.
const realLimit = 4 * time.Minute

func TestMain(m *testing.M) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400) // a run is short, and releaseNodes frees its memory
	}
	m.Run()
}

// releaseNodes frees the nodes of a finished run. The runtime refers to their sync.Pool fields until the second
// collection. Without this, stopped nodes would count as live memory, and each heap would be larger than the last.
func releaseNodes() {
	runtime.GC()
	runtime.GC()
}

// bubble runs fn in a bubble, with a watchdog in real time.
func bubble(t *testing.T, seed uint64, fn func(t *testing.T, o Options)) {
	t.Helper()
	bubbleWithin(t, seed, realLimit, fn)
}

// bubbleWithin is bubble with another limit for the watchdog.
func bubbleWithin(t *testing.T, seed uint64, limit time.Duration, fn func(t *testing.T, o Options)) {
	t.Helper()
	if testing.Short() && !strings.HasPrefix(t.Name(), "TestSeeds/") {
		t.Skip("-short plays one seed of TestSeeds and no other schedule")
	}
	o := Options{Seed: seed, Dir: t.TempDir(), Progress: new(atomic.Int64)}
	if os.Getenv("FLOTILLA_SIM_FAILFAST") != "" { // a broken cluster can take minutes to reach the end of its run
		o.onFailure = func(text string) {
			fmt.Fprintf(os.Stderr, "%s: %s\n", t.Name(), text)
			os.Exit(1)
		}
	}
	dog := time.AfterFunc(limit, func() {
		_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // the panic follows in any case
		panic(fmt.Sprintf("seed %d hangs: the history ends %v after the start in fake time, see the goroutines above", seed, time.Duration(o.Progress.Load())))
	})
	defer dog.Stop()
	defer releaseNodes()
	synctest.Test(t, func(t *testing.T) {
		if os.Getenv("FLOTILLA_SIM_LOG") != "" {
			lg, err := zap.NewDevelopment()
			if err != nil {
				t.Fatal(err)
			}
			o.Log = lg
		}
		fn(t, o)
	})
}

func TestWithoutFaults(t *testing.T) {
	bubble(t, 2, func(t *testing.T, o Options) {
		w := NewWorld(t, o)
		w.Run(0)
		report(t, w)
	})
}

// report judges a run, and keeps its history if that is wanted or something is wrong with it.
func report(t *testing.T, w *World) *checker.Report {
	r, err := w.Verdict()
	if r != nil {
		t.Log(r.String())
	}
	if err != nil {
		t.Errorf("seed %d:\n%v", w.opt.Seed, err)
	}
	dir := os.Getenv("FLOTILLA_SIM_HISTORY")
	if dir == "" && t.Failed() {
		dir = os.TempDir()
	}
	if dir != "" {
		test, _, _ := strings.Cut(t.Name(), "/")
		if w.opt.mix.operated() {
			test += "-operated"
		}
		name := filepath.Join(dir, fmt.Sprintf("%s-%d.jsonl", test, w.opt.Seed))
		if err := w.rec.Save(name); err != nil {
			t.Error(err)
		}
		t.Logf("the history is in %s", name)
	}
	return r
}
