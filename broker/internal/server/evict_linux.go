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

// tcpInfo returns what the kernel knows of a socket, or nil.
func tcpInfo(socket net.Conn) (info *unix.TCPInfo) {
	tcp, ok := socket.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	_ = raw.Control(func(fd uintptr) { // it fails on a closed socket
		if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = got
		}
	})
	return info
}
