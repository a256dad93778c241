package overview

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// trendPoints is how far back a trend looks: two minutes.
const trendPoints = int(2 * time.Minute / api.HistoryStep)

// Sum adds up the series of a measure, aligned at their newest points. which chooses the series; nil: all.
func Sum(series []api.Series, m api.Measure, which func(*api.Series) bool) []int64 {
	return fold(series, m, which, Add)
}

// Most is the largest of the series at each point.
func Most(series []api.Series, m api.Measure, which func(*api.Series) bool) []int64 {
	return fold(series, m, which, Larger[int64])
}

// Larger returns the larger of two figures. A negative figure is unknown, and the result is then a lower bound. A lower
// bound of 0 says nothing, so it is unknown too.
func Larger[T ~int64](a, b T) T {
	if max(a, b) > 0 {
		return max(a, b)
	}
	return min(a, b)
}

// Add returns the sum of two figures, and treats unknown ones as Larger does.
func Add(a, b int64) int64 {
	if min(a, b) < 0 {
		return Larger(a, b)
	}
	return a + b
}

func fold(series []api.Series, m api.Measure, which func(*api.Series) bool, f func(a, b int64) int64) []int64 {
	var out []int64
	for i := range series {
		s := &series[i]
		if s.Measure != m || which != nil && !which(s) {
			continue
		}
		if more := len(s.Points) - len(out); more > 0 {
			out = append(make([]int64, more), out...)
		}
		for j, v := range s.Points {
			at := len(out) - len(s.Points) + j
			out[at] = f(out[at], v)
		}
	}
	return out
}

// Last is the newest point; 0 if there is none.
func Last(points []int64) int64 {
	if len(points) == 0 {
		return 0
	}
	return points[len(points)-1]
}

// Growth returns the recent change of a lag, in records. grows is false for a change within the usual variation.
func Growth(lag []int64) (perMinute float64, grows bool) {
	recent := lag[max(0, len(lag)-trendPoints):]
	for len(recent) > 0 && recent[0] < 0 {
		recent = recent[1:]
	}
	if len(recent) < 4 || Last(lag) < 0 {
		return 0, false
	}
	perMinute = float64(Last(lag)-recent[0]) / (time.Duration(len(recent)-1) * api.HistoryStep).Minutes()
	return perMinute, perMinute > max(1, float64(Last(lag))/100)
}
