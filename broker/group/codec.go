package group

import "github.com/flotilla-log/flotilla/broker/wire"

// reader is wire's with methods for what groups consist of.
type reader struct {
	wire.Reader
	legacy bool // the input is of the first release; see legacy.go
}

func newReader(b []byte) *reader { return &reader{Reader: wire.NewReader(b)} }
