package server

import (
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

// ErrAdminAddr reports that the admin API could not listen on its address.
var ErrAdminAddr = errors.New("admin_addr")

// StartError wraps an error from cluster.Start. The command line derives an exit code and a hint from it.
type StartError struct{ Err error }

func (e *StartError) Error() string { return e.Err.Error() }

func (e *StartError) Unwrap() error { return e.Err }

// configError matches config.ErrInvalid without adding its text to the message.
type configError struct{ err error }

func (e configError) Error() string { return e.err.Error() }

func (e configError) Unwrap() []error { return []error{e.err, config.ErrInvalid} }

func configErrorf(format string, args ...any) error { return configError{fmt.Errorf(format, args...)} }
