//go:build !linux

package main

import (
	"errors"
	"syscall"
)

func mountSmall(string, int64) error { return errors.ErrUnsupported }
func unmount(string) error           { return errors.ErrUnsupported }

const (
	signalStop     = syscall.SIGSTOP
	signalContinue = syscall.SIGCONT
)
