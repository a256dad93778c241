package dispatch

import "testing"

func TestMurmur3(t *testing.T) {
	for key, want := range map[string]uint32{"": 0, "test": 0xba6bd213, "hello": 0x248bfa47,
		"The quick brown fox jumps over the lazy dog": 0x2e4ff723} {
		if got := murmur3([]byte(key)); got != want {
			t.Errorf("%q hashes to %#x, want %#x", key, got, want)
		}
	}
}
