package store

import (
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"
)

// OpenStateDB is OpenState for a caller that needs only the Pebble database.
func OpenStateDB(fs vfs.FS, dir string, files int, fst *FailStop, lg *zap.Logger) (*pebble.DB, error) {
	s, err := OpenState(fs, dir, files, fst, nil, lg)
	if err != nil {
		return nil, err
	}
	return s.DB, nil
}
