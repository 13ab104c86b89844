//go:build !linux || !(amd64 || arm64)

package main

import (
	"errors"
	"time"
)

var errPlatform = errors.New("delaying fsyncs needs Linux on amd64 or arm64")

func execSlowly(time.Duration, string, []string) error { return errPlatform }

func supervise(time.Duration) error { return errPlatform }

func sleepUntil(due time.Time) { time.Sleep(time.Until(due)) }
