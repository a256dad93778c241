package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const findingsEvery = 5 * time.Second

// notAboutApplications matches the findings that an event or the machine explains.
var notAboutApplications = regexp.MustCompile(`could not be checked|^The disk of`)

// watchFindings reads the status until stop is called, which returns the first false alarm about each reader.
func (s *soak) watchFindings(ctx context.Context) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	var alarms []error
	var wg sync.WaitGroup
	wg.Go(func() {
		seen, numbers := map[string]bool{}, regexp.MustCompile(`[\d,]+`)
		for measure.Pause(ctx, findingsEvery) == nil {
			asking, done := context.WithTimeout(ctx, findingsEvery)
			found, _ := s.admin.Concerns(asking) // a broker that an event has stopped does not answer
			done()
			for _, c := range found {
				kind := numbers.ReplaceAllString(c.What, "")
				if !seen[kind] && !notAboutApplications.MatchString(c.What) {
					now := time.Now().Format(time.TimeOnly)
					alarms = append(alarms, fmt.Errorf("a false alarm at %s: %s", now, c.What))
				}
				seen[kind] = true
			}
		}
	})
	return func() error {
		cancel()
		wg.Wait()
		return errors.Join(alarms...)
	}
}
