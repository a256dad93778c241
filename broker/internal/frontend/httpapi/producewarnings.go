package httpapi

import (
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/proto/replay"
)

// produceWarnings collects what a response says about records that were stored, but perhaps not as the client expects.
// It keeps one warning of each kind.
type produceWarnings struct {
	unit, moved, decoded string

	hasPast  bool  // a record is dated before the request
	oldestMs int64 // of such records
}

func (w *produceWarnings) noteUnit(warning string) {
	if w.unit == "" && warning != "" {
		w.unit = "the timestamp " + warning
	}
}

// noteTime ignores a negative timestamp, which retention does not use.
func (w *produceWarnings) noteTime(ms, nowMs int64) {
	if ms < 0 || ms >= nowMs {
		return
	}
	if !w.hasPast || ms < w.oldestMs {
		w.hasPast, w.oldestMs = true, ms
	}
}

// addTo leaves a report as it is if there are no warnings.
func (w *produceWarnings) addTo(report object, q *request) {
	list := slices.DeleteFunc([]string{w.expired(q), w.unit, w.moved, w.decoded}, func(s string) bool { return s == "" })
	if len(list) > 0 {
		report["warnings"] = list
	}
}

func (w *produceWarnings) expired(q *request) string {
	if !w.hasPast {
		return ""
	}
	t, err := q.topic()
	if err != nil || !q.server.host.ExpiresAtOnce(t.ID, w.oldestMs) {
		return ""
	}
	return fmt.Sprintf("the timestamp %s is older than the topic's retention.ms, so records may be removed at once: "+
		"raise that setting", replay.FormatTime(w.oldestMs))
}
