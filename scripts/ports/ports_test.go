package ports

import (
	"net"
	"testing"
)

// TestTakenPortsAreLeftOut begins the search anew, as another process would that begins at the same place.
func TestTakenPortsAreLeftOut(t *testing.T) {
	from := tried.Load()
	first, err := Reserve(1)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Release()
	addr := first.Addrs[0]
	tried.Store(from)
	if For(t) == addr {
		t.Errorf("%s is reserved twice", addr)
	}

	ln, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	first.Release()
	tried.Store(from)
	if For(t) == addr {
		t.Errorf("%s is reserved though somebody listens there", addr)
	}
}
