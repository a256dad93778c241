package main

import (
	"testing"
)

func TestParseSummary(t *testing.T) {
	const produced = "500 records sent, 100.0 records/sec (0.10 MB/sec), 1.0 ms avg latency, 2.0 ms max latency.\n" +
		"1000 records sent, 250.000000 records/sec (0.24 MB/sec), 1.00 ms avg latency, 2.00 ms max latency, " +
		"1 ms 50th, 1 ms 95th, 2 ms 99th, 2 ms 99.9th."
	if n, seconds, err := parseSummary(producedLine, produced, 1000); n != 1000 || seconds != 4 || err != nil {
		t.Errorf("produced %v records in %v s: %v", n, seconds, err)
	}
	const consumed = "2026-01-01 00:00:00:000, 2026-01-01 00:00:04:000, 0.97, 0.24, 1000, 250.0, 2000, 2000, 0.48, 500.0"
	if n, seconds, err := parseSummary(consumedLine, consumed, 1000); n != 1000 || seconds != 2 || err != nil {
		t.Errorf("consumed %v records in %v s: %v", n, seconds, err)
	}
	if _, _, err := parseSummary(consumedLine, consumed, 1001); err == nil {
		t.Error("an incomplete read counts as a result")
	}
}
