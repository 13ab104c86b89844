package postgres

import "errors"

var errUnreadable = errors.New("the user needs SELECT to compare the row that has this message ID")
