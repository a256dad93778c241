package cli

import "fmt"

// NoAnswerFrom returns the error for a list that lacks the part of some brokers, or nil if there are none.
func NoAnswerFrom(brokers []int32) error {
	if len(brokers) == 0 {
		return nil
	}
	return WithCode(ExitUnavailable, fmt.Errorf("the list is incomplete: no answer from %s (%s)",
		Count(len(brokers), "broker"), JoinInts(brokers)))
}
