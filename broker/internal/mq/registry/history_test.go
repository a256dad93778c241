package registry

import "testing"

func TestHistoryIsBounded(t *testing.T) {
	const changeBytes, kept = 64, maxHistoryBytes / 64
	var h history
	for range 5 * kept {
		h.add(make([]byte, changeBytes))
	}
	if len(h.versions) != kept || cap(h.versions) > 2*kept {
		t.Errorf("the history has %d versions and room for %d, want %d", len(h.versions), cap(h.versions), kept)
	}
}
