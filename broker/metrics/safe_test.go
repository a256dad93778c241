package metrics

import (
	"math"
	"strings"
	"testing"
	"time"
)

type fixedSource State

func (s fixedSource) Observe() State { return State(s) }

func TestNoValueMakesAMetricPanic(t *testing.T) {
	s := New("v\xff")
	for _, v := range []float64{2, -1, math.NaN(), math.Inf(1), math.Inf(-1)} {
		s.CompactedBytes.Add(v)
		s.Damage.WithLabelValues("\xff").Add(v)
	}
	s.Topic("t\xff").Fetched(-1, 3)
	s.Requests("kafka")("\xff", -time.Second)
	s.Look(fixedSource{Lags: []Lag{{Group: "g\xfe", Topic: "t", Records: 4}, {Group: "g\xff", Topic: "t", Records: 5}}})
	var text strings.Builder
	if err := s.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`flotilla_compaction_removed_bytes_total 2`,
		`flotilla_damage_detected_total{found_by="\"\\xff\""} 2`,
		`flotilla_topic_fetched_records_total{topic="\"t\\xff\""} 0`,
		`flotilla_request_duration_seconds_count{api="\"\\xff\"",listener="kafka"} 1`,
		`flotilla_consumergroup_lag{consumergroup="\"g\\xfe\"",topic="t"} 4`,
		`flotilla_consumergroup_lag{consumergroup="\"g\\xff\"",topic="t"} 5`,
	} {
		if !strings.Contains(text.String(), want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
}

func TestUnknownLagHasNoSeries(t *testing.T) {
	s := New("any")
	s.Look(fixedSource{Lags: []Lag{{Group: "counted", Records: 4, Time: -1}, {Group: "unknown", Records: -1, Time: -1}}})
	var text strings.Builder
	if err := s.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(text.String(), "{consumergroup="); n != 1 {
		t.Errorf("one figure is known, and there are %d series", n)
	}
}
