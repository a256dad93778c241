package auth

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestSessionStaysOverWhenItsPasswordReturns(t *testing.T) {
	u, a := withUsers(t)
	logIn := func(password string) api.Session {
		s, err := a.Password(t.Context(), "10.0.0.1", "ada", password)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	first := logIn("correct")
	for _, password := range []string{"b", "c", "d", "e", "correct"} { // all with one salt
		old := u["ada"].Credential
		u.set(t, "ada", password, api.ScramSHA256)
		a.Retire("ada", api.ScramSHA256, old)
	}
	if !first.Over() {
		t.Error("the session from before the changes is valid again")
	}
	next := logIn("correct")
	if next.Over() {
		t.Error("a new session is over")
	}
}

func TestLateRetirementSparesTheNewPassword(t *testing.T) {
	u, a := withUsers(t)
	old := u["ada"].Credential
	u.set(t, "ada", "battery", api.ScramSHA256)
	s, err := a.Password(t.Context(), "10.0.0.1", "ada", "battery")
	if err != nil {
		t.Fatal(err)
	}
	late := a.session("ada", api.ScramSHA256, old)
	a.Retire("ada", api.ScramSHA256, old)
	if s.Over() || !late.Over() {
		t.Errorf("the new session is over: %t; the old one: %t", s.Over(), late.Over())
	}
}
