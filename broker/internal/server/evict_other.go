//go:build !linux

package server

import "net"

// bytesMoved returns 0 for unknown, so every transfer counts as standing still.
func bytesMoved(net.Conn) uint64 { return 0 }

// bytesUnread returns 0 for unknown.
func bytesUnread(net.Conn) int { return 0 }
