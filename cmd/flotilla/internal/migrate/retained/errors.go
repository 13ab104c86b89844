package retained

import "errors"

// ErrDenied means that a broker refused a subscription.
var ErrDenied = errors.New("the broker refused the subscription")
