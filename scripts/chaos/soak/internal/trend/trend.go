// Package trend decides whether a series of samples stays flat.
//
// Requests in flight, periodic cleanups and other processes only add to a sample, whereas a leak also raises the lowest
// samples. So the level of a period is its lower quartile, and the slope is taken between the levels of the first and
// the last third. A sawtooth is flat if its period is at most a third of the series. A step counts as growth if it
// lasts, and begins before the last quarter.
package trend

import (
	"fmt"
	"slices"
)

// SamplesMin is the length of the shortest series that has a trend.
const SamplesMin = 9

// Trend has the levels of the thirds of a series.
type Trend struct{ First, Middle, Last float64 }

// Of returns the trend of samples that were taken at equal intervals.
func Of(samples []float64) (Trend, error) {
	n := len(samples)
	if n < SamplesMin {
		return Trend{}, fmt.Errorf("%d samples, need %d", n, SamplesMin)
	}
	parts := thirds(samples)
	return Trend{level(parts[0]), level(parts[1]), level(parts[2])}, nil
}

func thirds(samples []float64) [3][]float64 {
	n := len(samples)
	return [3][]float64{samples[:n/3], samples[n/3 : n-n/3], samples[n-n/3:]}
}

func level(samples []float64) float64 { return slices.Sorted(slices.Values(samples))[len(samples)/4] }

// Growth is the slope times the length of the series.
func (t Trend) Growth() float64 { return (t.Last - t.First) * 3 / 2 }

// Slowdown is the factor by which a series of durations has risen, and at least 1.
func (t Trend) Slowdown() float64 {
	if t.First <= 0 {
		return 1
	}
	return max(1, t.Last/t.First)
}

// Tolerance is how far a level may rise: by Absolute, plus the fraction Relative of itself.
type Tolerance struct{ Absolute, Relative float64 }

// Limit returns the highest value that counts as equal to a level.
func (t Tolerance) Limit(level float64) float64 { return level*(1+t.Relative) + t.Absolute }
