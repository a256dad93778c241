package keyhash

import "testing"

func TestPartition(t *testing.T) {
	for _, c := range []struct {
		partitioner, key string
		want             int32
	}{
		{CRC32, "123456789", 0xCBF43926 % 1000},
		{FNV1a, "a", (1<<32 - 0xE40C292C) % 1000}, // the hash is negative as an int32
		{Murmur2, "abc", 479470107 % 1000},
	} {
		if got := Partition(c.partitioner, []byte(c.key), 1000); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
