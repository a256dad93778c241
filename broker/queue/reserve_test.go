package queue

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

func (p *fakePartition) expectAnyReady(want bool) {
	p.t.Helper()
	n, _, err := p.service.Ready("")
	if err != nil || (n > 0) != want {
		p.t.Fatalf("%d messages are ready, error %v", n, err)
	}
}

func TestDelayedMessagesDoNotBlockLanes(t *testing.T) {
	for name, early := range map[string]bool{"pressure first": true, "messages first": false} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, Settings{Priorities: true, Lock: time.Minute}, func(t *testing.T, p *fakePartition) {
				others := p.underLimit()
				if early {
					others.Add(pressureBytes[Exhausted])
				}
				p.sendWith(20)
				p.sendWith(50, record.Due(time.Now().Add(time.Hour)))
				p.take(0)
				if !early {
					others.Add(pressureBytes[Exhausted])
				}
				p.take(0)
				p.expectAnyReady(true)
				if got := len(p.hoard()); got != 1 {
					t.Fatalf("a consumer that settles nothing has %d messages", got)
				}
				p.expectAnyReady(false)
				wake.Pause(t.Context(), 2*time.Minute)
				p.expectDelivered("before the delay ends", 20)
				wake.Pause(t.Context(), time.Hour)
				p.expectDelivered("after the delay", 50)
			})
		})
	}
}

func TestDelayedMessagesDoNotBlockPagesThatAreDue(t *testing.T) {
	withQueue(t, Settings{Lock: time.Minute}, func(t *testing.T, p *fakePartition) {
		p.underLimit().Add(pressureBytes[Exhausted])
		p.sendWith(2, record.Due(time.Now().Add(time.Minute)))
		p.expectDelivered("at once", 0)
		wake.Pause(t.Context(), time.Second)
		p.expectDelivered("when they move to pages", 0)
		p.sendWith(10, record.Due(time.Now().Add(time.Hour)))
		p.expectDelivered("when later ones fill the allowance", 0)
		wake.Pause(t.Context(), 2*time.Minute)
		p.expectAnyReady(true)
		p.expectDelivered("after the short delay", 2)
		wake.Pause(t.Context(), time.Hour)
		p.expectDelivered("after the long delay", 10)
	})
}
