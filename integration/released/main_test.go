package released

import (
	"flag"
	"os"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestMain(m *testing.M) {
	// The parallel tests mostly wait for elections and leases. A flag on the command line still wins.
	if err := flag.Set("test.parallel", "2"); err != nil {
		panic(err)
	}
	os.Exit(harness.Run(m))
}

// releasedLevel is the feature level of harness.LatestRelease.
const releasedLevel = 25

// releasedBinary returns the program of the latest release, and builds it unless .ci/tests has done so. Call it
// before t.Parallel, so that no test runs beside the compiler.
func releasedBinary(t *testing.T) string {
	t.Helper()
	return harness.ReleasedBinary(t, harness.LatestRelease)
}
