package trend

import (
	"math"
	"math/rand/v2"
	"testing"
)

const samples = 135

type shape func(i int) float64

func leak(total float64) shape { return func(i int) float64 { return total * float64(i) / samples } }

func sawtooth(period int) shape {
	return func(i int) float64 { return 50 * float64(i%period) / float64(period) }
}

func raised(from, to int, by float64) shape {
	return func(i int) float64 {
		if i < from || i >= to {
			return 0
		}
		return by
	}
}

// noise adds jitter to all samples, and a spike to a third of them.
func noise(seed uint64) shape {
	random := rand.New(rand.NewPCG(seed, 0))
	return func(int) float64 { return 5*random.Float64() + 1000*float64(random.IntN(3)/2) }
}

func trendOf(t *testing.T, shapes ...shape) Trend {
	t.Helper()
	series := make([]float64, samples)
	for i := range series {
		series[i] = 100
		for _, s := range shapes {
			series[i] += s(i)
		}
	}
	got, err := Of(series)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestShapes(t *testing.T) {
	for seed := range uint64(30) {
		teeth := sawtooth(samples/3 - int(seed))
		for name, c := range map[string]struct {
			flat   bool
			shapes []shape
		}{
			"constant":              {true, nil},
			"decline":               {true, []shape{leak(-50)}},
			"sawtooth":              {true, []shape{teeth}},
			"noise":                 {true, []shape{noise(seed)}},
			"small step":            {true, []shape{raised(60, samples, 5)}},
			"step that ends":        {true, []shape{raised(50, 115, 500)}},
			"step that lasts":       {false, []shape{raised(60+int(seed), samples, 15)}},
			"leak":                  {false, []shape{leak(20)}},
			"leak under a sawtooth": {false, []shape{leak(35), teeth}},
			"leak under noise":      {false, []shape{leak(25), noise(seed)}},
			"leak after a burst":    {false, []shape{leak(25), raised(0, 20, 500)}},
		} {
			got := trendOf(t, c.shapes...)
			limit := Tolerance{Absolute: 5, Relative: 0.05}.Limit(got.First)
			if (got.Last <= limit) != c.flat {
				t.Errorf("%s, seed %d: %+v with the limit %.1f, want flat=%t", name, seed, got, limit, c.flat)
			}
		}
	}
}

func TestGrowthOfALine(t *testing.T) {
	if got := trendOf(t, leak(30)).Growth(); math.Abs(got-30) > 0.01 {
		t.Errorf("the growth is %f, want 30", got)
	}
}
