//go:build !linux

package transport

import (
	"net"
	"time"
)

// limitUnacknowledged leaves the kernel's default, because TCP_USER_TIMEOUT is an option of Linux.
func limitUnacknowledged(net.Conn, time.Duration) {}
