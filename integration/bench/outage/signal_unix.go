//go:build unix

package main

import "syscall"

func signal(pid int, freeze bool) error {
	if freeze {
		return syscall.Kill(pid, syscall.SIGSTOP)
	}
	return syscall.Kill(pid, syscall.SIGKILL)
}
