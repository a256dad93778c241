package harness

import (
	"fmt"
	"time"
)

// timeLimit follows the verb "within DURATION" through a run. The verb says that the steps from there to the next
// "wait" race a timer of the server, such as a TTL. The later answers apply only if these steps take less time.
type timeLimit struct {
	limit time.Duration // 0 while there is none
	first int           // the number of the first step under the limit
	began time.Time
	// overrun describes the first limit that the run has exceeded.
	overrun string
}

// note takes a step, its number, and the time at which its answer was complete.
func (l *timeLimit) note(step Step, number int, answered time.Time) {
	switch took := answered.Sub(l.began); {
	case step.Verb == "within":
		l.limit, _ = time.ParseDuration(step.Arg(0)) // the step's answer has the error
		l.first = number + 1
		l.began = answered
	case step.Verb == "wait":
		l.limit = 0
	case took >= replayPatience: // the server hangs, which load does not explain
	case l.limit > 0 && took > l.limit && l.overrun == "":
		l.overrun = fmt.Sprintf("steps %d to %d took %v, and the scenario allows %v", l.first, number,
			took.Round(time.Millisecond), l.limit)
	}
}
