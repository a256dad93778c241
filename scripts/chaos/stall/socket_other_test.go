//go:build !linux

package stall

import (
	"errors"
	"syscall"
)

func smallWindow(_, _ string, _ syscall.RawConn) error { return errors.ErrUnsupported }
