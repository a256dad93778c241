package preauth

import "testing"

type conn struct{ closed bool }

func (c *conn) Close() error {
	c.closed = true
	return nil
}

// A large first request evicts the oldest slow sender, and neither itself nor an older small login.
func TestEvictionByBytes(t *testing.T) {
	l := Limiter{MaxBytes: 1000}
	var conns [5]conn
	for i, sent := range []int{10, 250, 250, 250, 400} {
		l.Enter(&conns[i]).Received(sent)
	}
	if n, bytes := l.Usage(); conns != [5]conn{1: {closed: true}} || n != 4 || bytes != 910 {
		t.Errorf("closed: %v; %d connections with %d bytes remain", conns, n, bytes)
	}
}
