package bloom

import (
	"fmt"
	"testing"
)

func TestFilter(t *testing.T) {
	const n = 10_000
	f, kept := New(20*n), 0
	for i := range n {
		f.Add(fmt.Sprint("named/", i))
	}
	for i := range n {
		if !f.MayHave(fmt.Sprint("named/", i)) {
			t.Fatalf("name %d is lost", i)
		}
		if f.MayHave(fmt.Sprint("unused/", i)) {
			kept++
		}
	}
	if kept > 5 {
		t.Errorf("%d of %d unused objects are kept", kept, n)
	}
	if size := len(New(1 << 40).bits); size != bytesMax {
		t.Errorf("the largest filter has %d bytes", size)
	}
}
