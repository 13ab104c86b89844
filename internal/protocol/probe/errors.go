package probe

import "errors"

// ErrDenied means that the broker refused the login or a permission, which says nothing about its health.
var ErrDenied = errors.New("access denied")
