package server

import (
	"net"

	"golang.org/x/sys/unix"
)

// bytesMoved is what the other end of a socket has sent and acknowledged, or 0 if that is unknown. Only the kernel sees
// the progress within one large write.
func bytesMoved(socket net.Conn) uint64 {
	info := tcpInfo(socket)
	if info == nil {
		return 0
	}
	return info.Bytes_acked + info.Bytes_received
}

// bytesUnread is what has arrived at a socket and has not been read, or 0 if that is unknown.
func bytesUnread(socket net.Conn) (n int) {
	withDescriptor(socket, func(fd int) {
		if got, err := unix.IoctlGetInt(fd, unix.SIOCINQ); err == nil {
			n = got
		}
	})
	return n
}

// tcpInfo returns what the kernel knows of a socket, or nil.
func tcpInfo(socket net.Conn) (info *unix.TCPInfo) {
	withDescriptor(socket, func(fd int) {
		if got, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = got
		}
	})
	return info
}

// withDescriptor calls f only if the socket is an open TCP connection.
func withDescriptor(socket net.Conn, f func(fd int)) {
	tcp, ok := socket.(*net.TCPConn)
	if !ok {
		return
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { f(int(fd)) }) // it fails on a closed socket
}
