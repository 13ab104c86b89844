package impact

import "errors"

var errIncomplete = errors.New("the count is incomplete")
