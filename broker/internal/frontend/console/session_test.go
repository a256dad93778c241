package console

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func TestLoginsEndOnlyTheLargestHoldersSessions(t *testing.T) {
	as := func(name string) api.Session { return api.Session{Principal: api.Principal{Name: name}} }
	tenant := tenancy.NewKey("noisy")
	for name, noisy := range map[string]func(i int) string{
		"one user":   func(int) string { return "noisy" },
		"one tenant": func(i int) string { return tenant.Qualify(fmt.Sprint(i)) },
	} {
		var s sessions
		quiet := []string{s.begin(as("quiet")), s.begin(as("quiet"))}
		for i := len(quiet); i < sessionsMax; i++ {
			s.byToken[fmt.Sprint(i)] = session{as(noisy(i)), time.Now().Add(2 * sessionLasts)}
		}
		s.begin(as(noisy(0)))
		for _, token := range quiet {
			if _, ok := s.find(token); !ok || len(s.byToken) != sessionsMax {
				t.Errorf("%s: the other user is logged in: %t; %d sessions", name, ok, len(s.byToken))
			}
		}
	}
}
