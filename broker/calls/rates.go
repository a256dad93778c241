package calls

import (
	"math"

	"github.com/flotilla-log/flotilla/broker/rate"
)

// Float is a floating-point number.
func Float(f *Fields, v *float64) {
	bits := math.Float64bits(*v)
	Uint(f, &bits)
	if f.decoding {
		*v = math.Float64frombits(bits)
	}
}

// Readings describes its type.
func Readings(f *Fields, v *rate.Readings) {
	List(f, (*[]rate.Reading)(v), func(f *Fields, r *rate.Reading) {
		Int(f, &r.Total)
		Float(f, &r.PerSecond)
	})
}
