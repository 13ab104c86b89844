package sso

import (
	"context"
	"fmt"
	"os"
	"time"
)

const (
	// lockPatience outlasts another process's renewal, but not a process that was suspended during one.
	lockPatience = providerTimeout + 5*time.Second
	lockInterval = 20 * time.Millisecond
)

// lock waits for the exclusive lock of a file. Closing the file releases it, and so does the end of the process.
func lock(ctx context.Context, path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lockPatience)
	defer cancel()
	for err == nil {
		var locked bool
		if locked, err = tryLock(f); locked {
			return f, nil
		} else if err == nil {
			select {
			case <-ctx.Done():
				err = fmt.Errorf("another flotilla command holds it: %w", ctx.Err())
			case <-time.After(lockInterval):
			}
		}
	}
	_ = f.Close()
	return nil, fmt.Errorf("lock %s: %w", path, err)
}
