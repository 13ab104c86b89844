//go:build !unix

package main

import "errors"

func signal(int, bool) error { return errors.New("the failover measurement needs Unix signals") }
