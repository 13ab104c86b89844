package sibling

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// ErrMissing means that a program is neither beside this one nor on the PATH.
var ErrMissing = errors.New("is not installed")

// Exec returns only if it fails. The program inherits the process, so signals and exit code are its own.
func Exec(name string, args []string) error {
	places := []string{name}
	if self, err := os.Executable(); err == nil {
		places = []string{filepath.Join(filepath.Dir(self), name), name}
	}
	for _, place := range places {
		if path, err := exec.LookPath(place); err == nil {
			return fmt.Errorf("start %s: %w", path, syscall.Exec(path, append([]string{path}, args...), os.Environ()))
		}
	}
	return fmt.Errorf("%s %w", name, ErrMissing)
}
