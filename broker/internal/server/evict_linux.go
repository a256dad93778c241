package server

import (
	"net"

	"golang.org/x/sys/unix"
)

// bytesMoved is what the other end of a socket has sent and acknowledged, or 0 if that is unknown. Only the kernel sees
// the progress within one large write.
func bytesMoved(socket net.Conn) (bytes uint64) {
	tcp, ok := socket.(*net.TCPConn)
	if !ok {
		return 0
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // it fails on a closed socket
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			bytes = info.Bytes_acked + info.Bytes_received
		}
	})
	return bytes
}
