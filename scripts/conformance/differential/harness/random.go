package harness

import "math/rand/v2"

// Pick returns one of the choices.
func Pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// Sometimes returns word in one of n calls, and otherwise "", which NewStep leaves out.
func Sometimes(random *rand.Rand, n int, word string) string {
	if random.IntN(n) == 0 {
		return word
	}
	return ""
}
