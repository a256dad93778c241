package registry

import (
	"strconv"
	"strings"
	"testing"
)

func TestDefaultTenantLeavesRoomForOthers(t *testing.T) {
	value := strings.Repeat("x", 60_000)
	entry := func(vhost string, n int) Entry {
		return Entry{Key: Key{Kind: Queue, VHost: vhost, Name: strconv.Itoa(n)}, Value: value}
	}
	s := shares{decoded: func(Entry) int { return 0 }}
	n := 0
	for ; s.fits(entry("/", n), false); n++ {
		s.apply(Change{Entry: entry("/", n)})
	}
	if !s.fits(entry("@acme.abcdefghamcs@/", 0), false) {
		t.Error("another tenant has no room")
	}
	if !s.fits(entry("/", 0), false) {
		t.Error("an entry cannot be replaced")
	}
	if !s.fits(entry("/", n), true) {
		t.Error("a cluster without tenants cannot use the whole registry")
	}
	for i := range n {
		s.apply(Change{Entry: entry("/", i), Removed: true})
	}
	if s.total != (usage{}) || len(s.sizes)+len(s.byTenant) > 0 {
		t.Errorf("%+v remains", s.total)
	}
}
