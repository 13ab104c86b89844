package habit

import "errors"

// ErrConfig means that a Config cannot be run.
var ErrConfig = errors.New("invalid benchmark")

var errSetupTimeout = errors.New("the clients were not ready within --timeout")
