package trend

import (
	"math"
	"slices"
)

const (
	// riseMin is the factor allowed even without noise, because drift that is slower than a third is not measured.
	riseMin = 1.4
	// standardErrors is how far the levels of two thirds may be apart by chance.
	standardErrors = 4
	// For normal samples, these are the median distance between two of them, and the standard error of their lower
	// quartile times the square root of their number. Both are in standard deviations.
	medianDistance, quartileError = 0.954, 1.363
)

// ChanceRise returns the greatest ratio of Trend.Last to Trend.First that the noise of a series explains. The noise is
// the median ratio between two samples of the same third, so spikes and growth add little to it. The samples must be
// positive, and at least SamplesMin.
func ChanceRise(samples []float64) float64 {
	var distances []float64
	for _, third := range thirds(samples) {
		for i, a := range third {
			for _, b := range third[:i] {
				distances = append(distances, math.Abs(math.Log(a/b)))
			}
		}
	}
	slices.Sort(distances)
	deviation := distances[len(distances)/2] / medianDistance
	standardError := quartileError * deviation * math.Sqrt(2/float64(len(samples)/3))
	return max(riseMin, math.Exp(standardErrors*standardError))
}
