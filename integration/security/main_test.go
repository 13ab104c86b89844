package security

import (
	"log"
	"os"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestMain(m *testing.M) {
	switch name := os.Getenv(serviceEnv); name {
	case "":
		os.Exit(harness.Run(m))
	case "fleet":
		log.Fatal(runFleet(os.Args[1]))
	default:
		log.Fatal(runService(name, os.Args[1]))
	}
}
