package cli

import (
	"testing"
)

func TestByteSize(t *testing.T) {
	for s, want := range map[string]int64{"0": 0, "1000": 1000, "64KiB": 64 << 10, "1.5GB": 1500000000,
		"128MiB": 128 << 20, "2 kB": 2000} {
		var b ByteSize
		if err := b.Set(s); err != nil || int64(b) != want {
			t.Errorf("%s: %d, %v; want %d", s, b, err, want)
		}
	}
	for n, want := range map[ByteSize]string{0: "0", 1000: "1000", 128 << 20: "128MiB", 3 << 10: "3KiB",
		1<<20 + 1: "1048577"} {
		if got := n.String(); got != want {
			t.Errorf("%d: %s, want %s", int64(n), got, want)
		}
	}
	var b ByteSize
	for _, s := range []string{"", "x", "-1", "9999999999GiB"} {
		if err := b.Set(s); err == nil {
			t.Errorf("%q: no error", s)
		}
	}
}
