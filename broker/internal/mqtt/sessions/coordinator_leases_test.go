package sessions

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/route"
)

func TestUnansweredLinkStopsNamingItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &link{ctx: t.Context(), began: time.Now()}
		l.opened.Store(7)
		s := &Service{link: l}
		s.Route = &route.Router{}
		for range 2 {
			l.noteAnswer()
			<-time.After(namedFor - time.Second)
			if id, err := s.onLease(t.Context(), struct{}{}); id != 7 || err != nil {
				t.Fatalf("before the limit, the broker names lease %d: %v", id, err)
			}
			<-time.After(time.Second)
			if id, err := s.onLease(t.Context(), struct{}{}); id != 0 || err != nil {
				t.Fatalf("at the limit, the broker names lease %d: %v", id, err)
			}
		}
		l.noteAnswer()
		s.Route.Unavailable = func(api.BrokerID) bool { return true }
		if id, err := s.onLease(t.Context(), struct{}{}); id != 0 || err != nil {
			t.Fatalf("an unavailable broker names lease %d: %v", id, err)
		}
	})
}
