package queue

// set is a set whose zero value is ready for use.
type set[T comparable] map[T]bool

func (s *set[T]) add(values ...T) {
	for _, v := range values {
		if *s == nil {
			*s = set[T]{}
		}
		(*s)[v] = true
	}
}

// take returns the set and leaves a new one. A map that was once large stays slow to range over.
func (s *set[T]) take() set[T] {
	taken := *s
	*s = nil
	return taken
}
