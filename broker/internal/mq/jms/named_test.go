package jms

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
)

func TestSubscriptionMatchesAcrossProtocols(t *testing.T) {
	s := Subscription{Destination: Destination{Kind: Topic, Name: "prices"}, Durable: true, Selector: "n > 3"}
	stored := s.definition("queue").Arguments
	for text, want := range map[string]bool{
		"n > 3": true, selector.ConvertStrings + "n > 3": true, selector.ConvertStrings + "n > 4": false, "": false,
	} {
		if s.Selector = text; s.matches(stored) != want {
			t.Errorf("selector %q: want a match: %v", text, want)
		}
	}
}
