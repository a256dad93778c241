package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
)

// These lines end the output of each repeated run. A failure's line goes on with the command that repeats the run.
const (
	runPassed = "tiers: the run has passed"
	runFailed = "tiers: the run has failed: "
)

// repetition says how to look for flaky tests.
type repetition struct {
	rounds int    // 0: the tests run once, in their usual order
	procs  string // the values of GOMAXPROCS in each round, separated by commas
	seed   int64  // the order of the tests; 0: a new one for each run
	load   int    // how many threads spin beside the tests
}

// run starts a new process for each run, as 'make test' does. The binary is linked only once.
func (r repetition) run(b binary, dir string) (result error) {
	for range r.rounds {
		for procs := range strings.SplitSeq(r.procs, ",") {
			seed := cmp.Or(r.seed, 1+rand.Int64N(math.MaxInt32))
			err := b.run([]string{"GOMAXPROCS=" + procs}, fmt.Sprint("-test.shuffle=", seed))
			fmt.Println(marker + "=== NAME  ") // what follows belongs to no test
			switch {
			case err == nil:
				fmt.Println(runPassed)
			case errors.Is(err, errReported):
				fmt.Printf("%smake test-flaky PKGS=./%s PROCS=%s SEED=%d\n", runFailed, dir, procs, seed)
				result = err
			default:
				return err
			}
		}
	}
	return result
}

// spin keeps n processors busy until stop is called.
func spin(n int) (stop func()) {
	var stopped atomic.Bool
	var threads sync.WaitGroup
	for range n {
		threads.Go(func() {
			for !stopped.Load() {
				continue
			}
		})
	}
	return func() {
		stopped.Store(true)
		threads.Wait()
	}
}
