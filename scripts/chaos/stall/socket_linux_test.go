package stall

import (
	"errors"
	"syscall"
)

// smallWindow shrinks a socket's receive buffer before the handshake, so that what the client does not read stays with
// the broker.
func smallWindow(_, _ string, raw syscall.RawConn) error {
	var refused error
	err := raw.Control(func(fd uintptr) {
		refused = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 2<<10)
	})
	return errors.Join(err, refused)
}
