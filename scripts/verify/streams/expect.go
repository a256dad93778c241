package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
)

// The topics with the results, as Delays.java names them, and the lengths of their windows.
const (
	byDay         = "delays-by-day"
	inSixHours    = "delays-in-six-hours"
	inBusyPeriods = "delays-in-busy-periods"

	day   = 24 * time.Hour
	slide = 6 * time.Hour
	quiet = 4 * time.Hour
)

// flight is one event.
type flight struct {
	airport string
	at      time.Time
	delay   int64 // minutes
	line    string
}

// window is where a result belongs.
type window struct {
	topic, airport string
	start, end     int64 // Unix ms, as Kafka Streams tells them
}

// sum is a result.
type sum struct{ flights, minutes, worst int64 }

func (s *sum) add(f flight) {
	s.flights++
	s.minutes += f.delay
	s.worst = max(s.worst, f.delay)
}

// readFlights reads the events in order of time.
func readFlights(file string) ([]flight, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	var flights []flight
	lines := bufio.NewScanner(unzipped)
	for lines.Scan() {
		var said struct {
			Date, Origin string
			Delay        int64
		}
		if err := json.Unmarshal(lines.Bytes(), &said); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		at, err := time.Parse("2006/01/02 15:04", said.Date)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		flights = append(flights, flight{airport: said.Origin, at: at, delay: said.Delay, line: lines.Text()})
	}
	return flights, lines.Err()
}

// asReported is the order in which the flights become known: some up to 50 minutes late.
func asReported(flights []flight) []flight {
	known := func(f flight) time.Time {
		h := fnv.New32()
		_, _ = h.Write([]byte(f.line))
		return f.at.Add(time.Duration(h.Sum32()%50) * time.Minute)
	}
	reported := slices.Clone(flights)
	slices.SortStableFunc(reported, func(a, b flight) int { return known(a).Compare(known(b)) })
	return reported
}

// expect works out all results from flights in order of time.
func expect(flights []flight) map[window]sum {
	byAirport := map[string][]flight{}
	for _, f := range flights {
		byAirport[f.airport] = append(byAirport[f.airport], f)
	}
	want := map[window]sum{}
	for airport, fs := range byAirport {
		// between sums up what left between two times, both included, if anything did.
		between := func(topic string, start, end time.Time) {
			var s sum
			for _, f := range fs {
				if !f.at.Before(start) && !f.at.After(end) {
					s.add(f)
				}
			}
			if s.flights > 0 {
				want[window{topic, airport, start.UnixMilli(), end.UnixMilli()}] = s
			}
		}
		began := fs[0].at
		for i, f := range fs {
			today := f.at.Truncate(day)
			w := window{byDay, airport, today.UnixMilli(), today.Add(day).UnixMilli()}
			s := want[w]
			s.add(f)
			want[w] = s
			// A sliding window changes when a flight comes in at its end, and when one falls out at its start.
			between(inSixHours, f.at.Add(-slide), f.at)
			between(inSixHours, f.at.Add(time.Millisecond), f.at.Add(time.Millisecond+slide))
			if i+1 == len(fs) || fs[i+1].at.Sub(f.at) > quiet {
				between(inBusyPeriods, began, f.at)
				if i+1 < len(fs) {
					began = fs[i+1].at
				}
			}
		}
	}
	return want
}

// parseResult reads what Delays.java writes: "START END FLIGHTS MINUTES WORST".
func parseResult(topic, airport, text string) (window, sum, error) {
	var start, end string
	var s sum
	if _, err := fmt.Fscan(strings.NewReader(text), &start, &end, &s.flights, &s.minutes, &s.worst); err != nil {
		return window{}, s, fmt.Errorf("%s: %q: %w", topic, text, err)
	}
	from, err := time.Parse(time.RFC3339Nano, start)
	if err != nil {
		return window{}, s, fmt.Errorf("%s: %w", topic, err)
	}
	to, err := time.Parse(time.RFC3339Nano, end)
	return window{topic, airport, from.UnixMilli(), to.UnixMilli()}, s, err
}
