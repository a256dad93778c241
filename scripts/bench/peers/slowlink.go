package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// slowServer is a server whose links to all others have a delay.
type slowServer struct {
	index, pid int
	oneWay     time.Duration
}

// delayOf returns a function that tells the present delay of a connection to the proxy of server i. The function is for
// one goroutine.
func (l *links) delayOf(i int, front net.Conn) func() time.Duration {
	var checked *slowServer
	var affected bool
	return func() time.Duration {
		slow := l.slow.Load()
		if slow != checked {
			checked = slow
			affected = slow != nil && (slow.index == i || dialledBy(slow.pid, front))
		}
		if affected {
			return slow.oneWay
		}
		return time.Duration(l.oneWay.Load())
	}
}

// dialledBy reports whether a process has the other end of a connection on loopback.
func dialledBy(pid int, conn net.Conn) bool {
	socket := remoteSocket(conn)
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	return slices.ContainsFunc(descriptors, func(path string) bool {
		target, err := os.Readlink(path)
		return err == nil && target == socket
	})
}

// remoteSocket returns the name in /proc of a connection's other end, or nothing if that is closed.
func remoteSocket(conn net.Conn) string {
	const local, remote, inode = 1, 2, 9 // columns
	port := func(a net.Addr) string { return fmt.Sprintf(":%04X", a.(*net.TCPAddr).Port) }
	from, to := port(conn.RemoteAddr()), port(conn.LocalAddr())
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} { // Java uses IPv6 sockets for IPv4
		table, _ := os.ReadFile(path)
		for line := range strings.Lines(string(table)) {
			f := strings.Fields(line)
			if len(f) > inode && strings.HasSuffix(f[local], from) && strings.HasSuffix(f[remote], to) {
				return "socket:[" + f[inode] + "]"
			}
		}
	}
	return ""
}
