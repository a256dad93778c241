package transport

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// limitUnacknowledged makes the kernel end a TCP connection on which the peer has acknowledged nothing for a time,
// while data was under way. The next request then dials again.
//
// A firewall can forget one connection while the heartbeats pass on another. Small writes still fit into the socket's
// buffer, and TCP sends no keep-alive while it retransmits, which it does for about 15 minutes. Unlike a timeout for
// replies, this limit spares a slow handler and a slow link. It is for idle connections and for peers of older
// releases, which have no probes (progress.go).
func limitUnacknowledged(nc net.Conn, limit time.Duration) {
	tc, ok := nc.(*net.TCPConn)
	if !ok {
		return
	}
	raw, err := tc.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { // without the option, the kernel's default applies
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
}
