//go:build !linux

package main

import (
	"errors"
	"syscall"
)

func narrowLink(_, _ string, _ syscall.RawConn) error { return errors.ErrUnsupported }
