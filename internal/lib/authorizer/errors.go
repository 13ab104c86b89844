package authorizer

import "errors"

var errCleared = errors.New("the authorizer's cache is cleared faster than the service responds")
