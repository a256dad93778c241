package console

import "testing"

func TestPlural(t *testing.T) {
	for _, c := range []struct {
		n          int
		noun, want string
	}{
		{1, "partition", "1 partition"}, {0, "partition", "0 partitions"}, {1200, "dead letter", "1,200 dead letters"},
		{2, "entry", "2 entries"}, {2, "key", "2 keys"}, {2, "batch", "2 batches"}, {2, "epoch", "2 epochs"},
		{2, "address", "2 addresses"}, {-1, "record", "– records"},
	} {
		if got := plural(c.n, c.noun); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
