package server

import (
	"net"

	"golang.org/x/sys/unix"
)

// HungUp reports whether the client has closed or reset a Server's connection, even if input is still unread. It
// returns false if that is unknown. Any goroutine may call it.
func HungUp(nc net.Conn) bool {
	c := ownConn(nc)
	if c == nil {
		return false
	}
	info := tcpInfo(socketOf(c))
	return info != nil && (info.State == unix.BPF_TCP_CLOSE_WAIT || info.State == unix.BPF_TCP_CLOSE)
}
