package ops

import "slices"

// Implementations lets a broker have operations that are not its own methods. The broker embeds it, and gains no
// exported method by that.
type Implementations struct{ list []any }

// Implement returns the Implementations for some values. Each implements one or more interfaces of operations.
func Implement(values ...any) Implementations { return Implementations{values} }

// With returns s and one more value.
func With(s Implementations, value any) Implementations {
	return Implementations{append(slices.Clip(s.list), value)}
}

func (s *Implementations) implementations() []any { return s.list }

// Find returns the first of a broker's Implementations that is a T. The result bypasses all interceptors, so Find
// finds nothing in the broker of a caller.
func Find[T any](broker any) (found T, ok bool) {
	if b, embeds := broker.(interface{ implementations() []any }); embeds {
		for _, value := range b.implementations() {
			if found, ok = value.(T); ok {
				break
			}
		}
	}
	return found, ok
}
