//go:build !linux

package server

import "net"

// HungUp returns false for unknown. Only a read then shows that the client has closed the connection.
func HungUp(net.Conn) bool { return false }
