package overview

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// trendPoints is how far back a trend looks: two minutes.
const trendPoints = int(2 * time.Minute / api.HistoryStep)

// Sum adds up the series of a measure, aligned at their newest points. which chooses the series; nil: all.
func Sum(series []api.Series, m api.Measure, which func(*api.Series) bool) []int64 {
	return fold(series, m, which, func(a, b int64) int64 { return a + b })
}

// Most is the largest of the series at each point.
func Most(series []api.Series, m api.Measure, which func(*api.Series) bool) []int64 {
	return fold(series, m, which, func(a, b int64) int64 { return max(a, b) })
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
	if len(lag) < 4 {
		return 0, false
	}
	recent := lag[max(0, len(lag)-trendPoints):]
	perMinute = float64(Last(lag)-recent[0]) / (time.Duration(len(recent)-1) * api.HistoryStep).Minutes()
	return perMinute, perMinute > max(1, float64(Last(lag))/100)
}
