package kafka

import (
	"os"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }
