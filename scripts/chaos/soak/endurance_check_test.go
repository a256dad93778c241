package main

import (
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestEnduranceRules(t *testing.T) {
	constant := func(int) int { return 10 }
	rising := func(i int) int { return 10 + i }
	for name, c := range map[string]struct {
		quantity       *quantity
		value, machine func(i int) int
		end            float64
		want           string
	}{
		"flat":                    {liveHeap, constant, constant, 10, "ok"},
		"leak":                    {liveHeap, rising, constant, 10, "GROWS"},
		"leak on a busy machine":  {liveHeap, rising, rising, 10, "GROWS"},
		"goroutines stay":         {goroutines, constant, constant, 50, "DOES NOT RETURN"},
		"one group stays":         {groupCount, constant, constant, 1, "DOES NOT RETURN"},
		"slower broker":           {appendMean, rising, constant, 0, "GROWS"},
		"slower machine":          {appendMean, rising, rising, 0, "ok"},
		"slower than the machine": {appendMean, func(i int) int { return i * i }, rising, 0, "GROWS"},
		"truncated log":           {metadataEntries, func(i int) int { return 4096 + i*99%4300 }, constant, 0, "ok"},
		"log without truncation":  {metadataEntries, func(i int) int { return 4096 + i*99 }, constant, 0, "ITS LIMIT"},
	} {
		s := series{c.quantity, brokerName(1)}
		r := results{baseline: sample{s: 10}, end: sample{s: c.end}, span: time.Hour}
		for i := range 90 {
			r.steady = append(r.steady, sample{s: float64(c.value(i)), control: float64(c.machine(i))})
		}
		var table strings.Builder
		err := r.check(&table)
		if (err == nil) != (c.want == "ok") || !strings.Contains(table.String(), c.want) {
			t.Errorf("%s: got %v, want %s%s", name, err, c.want, &table)
		}
	}
}

func TestP99IsComparedWithItsNoise(t *testing.T) {
	const hour, shortest = 108, 15 // samples
	flat := func(float64) float64 { return 1 }
	doubles := func(progress float64) float64 { return 1 + math.Round(progress) }
	triples := func(progress float64) float64 { return 1 + 2*progress }
	for name, c := range map[string]struct {
		samples int
		noise   float64 // the standard deviation of the logarithm
		factor  func(progress float64) float64
		passes  bool
	}{
		"quiet and flat":        {hour, 0.1, flat, true},
		"noisy and flat":        {hour, 0.8, flat, true},
		"short, noisy and flat": {shortest, 0.5, flat, true},
		"doubles in one step":   {hour, 0.2, doubles, false},
		"triples gradually":     {hour, 0.2, triples, false},
		"short, and doubles":    {shortest, 0.05, doubles, false},
	} {
		for seed := range uint64(50) {
			random, s := rand.New(rand.NewPCG(seed, 0)), series{appendTail, brokerName(0)}
			r := results{span: time.Hour}
			for i := range c.samples {
				p99 := 5 * c.factor(float64(i)/float64(c.samples)) * math.Exp(c.noise*random.NormFloat64())
				if i%15 == 3 { // a spike
					p99 *= 10
				}
				r.steady = append(r.steady, sample{s: p99, control: 1})
			}
			var table strings.Builder
			if err := r.check(&table); (err == nil) != c.passes {
				t.Errorf("%s, seed %d: %v%s", name, seed, err, &table)
			}
		}
	}
}

func TestEnduranceNeedsSamples(t *testing.T) {
	r := results{steady: []sample{{control: 1}}, span: time.Minute}
	if r.check(io.Discard) == nil {
		t.Error("a run with one sample has passed")
	}
}

func TestScrape(t *testing.T) {
	before := parseScrape(`h_bucket{le="0.1"} 1000` + "\n" + `h_bucket{le="1"} 1000` + "\nh_count 1000\n")
	now := parseScrape(`# HELP h Takes 5
h_bucket{le="0.1"} 1095
h_bucket{le="1"} 1100
h_count 1100
g{state="a b"} 2
g{state="c"} 3
`)
	if len(now) != 5 || now.sum("g") != 5 || math.Abs(now.p99Since(before, "h")-0.82) > 1e-9 {
		t.Errorf("%v has the sum %f and the p99 %f", now, now.sum("g"), now.p99Since(before, "h"))
	}
}
