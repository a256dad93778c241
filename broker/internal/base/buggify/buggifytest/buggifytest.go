// Package buggifytest turns the switches of package buggify on in each program that imports it. A package of tests
// imports it for that effect, and the build tag "buggify" adds it to the broker.
//
// The seed is 1. BUGGIFY_SEED gives another number, "random", or "off".
package buggifytest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
)

// variable lacks the prefix FLOTILLA_, with which the command line would take it for a mistyped setting.
const variable = "BUGGIFY_SEED"

func init() {
	switch value := os.Getenv(variable); value {
	case "off":
	case "":
		buggify.Enable(1)
	case "random":
		seed := rand.Uint64()
		fmt.Fprintf(os.Stderr, "%s=%d\n", variable, seed)
		buggify.Enable(seed)
	default:
		seed, err := strconv.ParseUint(value, 10, 64)
		if err != nil {
			panic(fmt.Sprintf("%s=%q: use a number, random or off", variable, value))
		}
		buggify.Enable(seed)
	}
}
