package server

import "net"

// Encryption says how a connection is encrypted. It is independent of whether the client has to log in.
type Encryption string

// Operators see these values.
const (
	// EncryptionUnknown lasts until the client has completed its TLS handshake, or has begun without one.
	EncryptionUnknown Encryption = ""
	EncryptionTLS     Encryption = "tls"
	EncryptionNone    Encryption = "none"
)

// EncryptionOf describes a Server's connection. It does not block.
func EncryptionOf(nc net.Conn) Encryption {
	secured, ok := layerOf[interface{ Encrypted() (bool, bool) }](nc)
	if !ok {
		return EncryptionNone
	}
	switch encrypted, known := secured.Encrypted(); {
	case encrypted:
		return EncryptionTLS
	case known:
		return EncryptionNone
	}
	return EncryptionUnknown
}

// OverTLS reports whether the client of a Server's connection has completed a TLS handshake.
func OverTLS(nc net.Conn) bool { return EncryptionOf(nc) == EncryptionTLS }

// layerOf returns the outermost layer of a connection that has the type T. nc may be nil.
func layerOf[T any](nc net.Conn) (T, bool) {
	if c := ownConn(nc); c != nil {
		nc = c.Conn
	}
	for {
		layer, found := nc.(T)
		w, wraps := nc.(wrapper)
		if found || !wraps {
			return layer, found
		}
		nc = w.NetConn()
	}
}
