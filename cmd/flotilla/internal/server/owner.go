package server

import (
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/fileowner"
)

// keepOwner lets root run a node in the directory of a service without locking that service out. The caller calls
// restore after the node has stopped. A failure is only a warning, because some containers always run as a root
// that may not give files away.
func keepOwner(dataDir string, lg *zap.Logger) (restore func()) {
	if os.Geteuid() != 0 {
		return func() {}
	}
	warn := func(err error) {
		if err != nil {
			lg.Warn("files in the data directory may belong to root", zap.String("event", "config.warning"), zap.Error(err))
		}
	}
	handOver, err := fileowner.Adopt(filepath.Join(dataDir, "node.json"))
	if err != nil {
		warn(err)
		return func() {}
	}
	return func() { warn(handOver()) }
}
