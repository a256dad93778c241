package tlsio

import (
	"net"
	"runtime"
	"testing"
	"weak"
)

// twoBytes is a connection whose reads return up to two bytes.
type twoBytes struct{ net.Conn }

func (twoBytes) Read(b []byte) (int, error) { return copy(b, "ab"), nil }

func TestDrainedConnectionHoldsNoBuffer(t *testing.T) {
	r := NewRaw(twoBytes{})
	read := func() {
		if _, err := r.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	read()
	read()
	if r.ahead == nil {
		t.Fatal("nothing was read ahead")
	}
	buffer := weak.Make(r.ahead)
	read()
	for range 3 { // the pool needs two collections to let go
		runtime.GC()
	}
	if buffer.Value() != nil {
		t.Error("the connection keeps its buffer alive")
	}
	runtime.KeepAlive(r)
}
