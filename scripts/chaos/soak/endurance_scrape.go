package main

import (
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// scrape has the values of a broker's metrics, by their names with labels.
type scrape map[string]float64

func parseScrape(text string) scrape {
	s := scrape{}
	for line := range strings.SplitSeq(text, "\n") {
		space := strings.LastIndexByte(line, ' ')
		v, err := strconv.ParseFloat(line[space+1:], 64)
		if err == nil && space > 0 && line[0] != '#' {
			s[line[:space]] = v
		}
	}
	return s
}

// sum adds up the series whose names with labels have a prefix.
func (s scrape) sum(prefix string) (sum float64) {
	for name, v := range s {
		if strings.HasPrefix(name, prefix) {
			sum += v
		}
	}
	return sum
}

// p99Since returns the 99th percentile of a histogram's new observations. It interpolates within the bucket, whose
// bounds are a factor of two or more apart. Beyond the last bound, it returns that bound.
func (s scrape) p99Since(before scrape, histogram string) float64 {
	counts := map[float64]float64{}
	for name, v := range s {
		bound, err := strconv.ParseFloat(strings.Trim(strings.TrimPrefix(name, histogram+"_bucket{le="), `"}`), 64)
		if err == nil && !math.IsInf(bound, 1) {
			counts[bound] = v - before[name]
		}
	}
	lower, rank := 0.0, 0.99*(s[histogram+"_count"]-before[histogram+"_count"])
	for _, upper := range slices.Sorted(maps.Keys(counts)) {
		if counts[upper] >= rank {
			return lower + (upper-lower)*(rank-counts[lower])/(counts[upper]-counts[lower])
		}
		lower = upper
	}
	return lower
}

var ofOperation = regexp.MustCompile(`^flotilla_(operation|request_duration|routed)`)

// countSeries counts a histogram as one series.
func (s scrape) countSeries() map[*quantity]float64 {
	counts := map[*quantity]float64{metricSeries: 0, operationSeries: 0, visitSeries: 0}
	for name := range s {
		switch {
		case strings.Contains(name, "_bucket{"), strings.Contains(name, "_sum{"):
		case strings.Contains(name, visitPrefix):
			counts[visitSeries]++
		case ofOperation.MatchString(name):
			counts[operationSeries]++
		default:
			counts[metricSeries]++
		}
	}
	return counts
}
