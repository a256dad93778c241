package auth

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// rotation has the user ada, whose password was "correct" and is "battery". All attempts come from one address.
type rotation struct {
	t     *testing.T
	users users
	a     *Authenticator
}

type loginFunc func(r *rotation, password string) error

var loginWays = map[string]loginFunc{
	"password": func(r *rotation, password string) error {
		_, err := r.a.Password(r.t.Context(), "10.0.0.1", "ada", password)
		return err
	},
	"SCRAM": func(r *rotation, password string) error {
		_, err := logIn(r.t, r.a, api.ScramSHA256, "ada", password, "")
		return err
	},
	"signature": func(r *rotation, password string) error {
		own := users{}
		own.set(r.t, "ada", password, api.ScramSHA256)
		_, err := r.a.Signature(r.t.Context(), "10.0.0.1", "ada", func(key string) bool {
			return key == SecretKey(own["ada"].Credential)
		})
		return err
	},
}

func rotate(t *testing.T) *rotation {
	u, a := withUsers(t)
	a.Retire("ada", api.ScramSHA256, u["ada"].Credential)
	u.set(t, "ada", "battery", api.ScramSHA256)
	return &rotation{t, u, a}
}

func forEachLoginWay(t *testing.T, test func(*testing.T, *rotation, loginFunc)) {
	for name, login := range loginWays {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, rotate(t), login) })
		})
	}
}

// refuse makes attempts side by side, and returns how long all take. They must fail as any wrong password does.
func (r *rotation) refuse(login loginFunc, n int, password func(i int) string) time.Duration {
	began := time.Now()
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			if err := login(r, password(i)); !errors.Is(err, errAuth) {
				r.t.Errorf("%q: %v", password(i), err)
			}
		})
	}
	wg.Wait()
	return time.Since(began)
}

func (r *rotation) admitAtOnce(login loginFunc, password string) {
	r.t.Helper()
	began := time.Now()
	if err := login(r, password); err != nil || time.Since(began) != 0 {
		r.t.Errorf("%q after %s: %v", password, time.Since(began), err)
	}
}

func formerPassword(int) string { return "correct" }

func TestOldInstancesDelayNoLogin(t *testing.T) {
	forEachLoginWay(t, func(t *testing.T, r *rotation, login loginFunc) {
		if took := r.refuse(login, 10, formerPassword); took != delayMin {
			t.Errorf("the former password is refused after %s, want %s", took, delayMin)
		}
		r.admitAtOnce(login, "battery")
	})
}

// The former password, sent between the guesses, neither adds to their delays nor ends them.
func TestGuessesStaySlowBesideOldInstances(t *testing.T) {
	forEachLoginWay(t, func(t *testing.T, r *rotation, login loginFunc) {
		r.refuse(login, 1, formerPassword)
		r.admitAtOnce(login, "battery")
		began := time.Now()
		for i := range 11 {
			r.refuse(login, 1, formerPassword)
			r.refuse(login, 1, func(int) string { return fmt.Sprint("guess", i) })
		}
		const delays, pauses = delayMin*(1+2+4+8+16+32) + 2*delayMax, 11 * delayMin
		if took := time.Since(began); took != delays+pauses {
			t.Errorf("11 guesses took %s, want %s", took, delays+pauses)
		}
		if took := r.refuse(login, 3, func(i int) string { return fmt.Sprint("more", i) }); took != 3*delayMax {
			t.Errorf("3 guesses side by side took %s, want %s", took, 3*delayMax)
		}
	})
}

// A quick refusal would let a guesser search for the former password, which may resemble the new one.
func TestFormerPasswordWaitsLikeAGuess(t *testing.T) {
	forEachLoginWay(t, func(t *testing.T, r *rotation, login loginFunc) {
		r.refuse(login, 1, formerPassword)
		r.refuse(login, 9, func(i int) string { return fmt.Sprint("guess", i) })
		if took := r.refuse(login, 1, formerPassword); took < delayMax {
			t.Errorf("the former password is refused after %s", took)
		}
	})
}

func TestInstancesOfADeletedUserDelayNoLogin(t *testing.T) {
	for _, way := range []string{"password", "signature"} {
		synctest.Test(t, func(t *testing.T) {
			r, login := rotate(t), loginWays[way]
			delete(r.users, "ada")
			r.refuse(login, 10, formerPassword)
			r.users.set(t, "ada", "staple", api.ScramSHA256)
			r.refuse(login, 10, formerPassword)
			r.admitAtOnce(login, "staple")
		})
	}
}

// A broker that has started after the change has no former credential. It recognises a repeated password by itself.
func TestRepeatedPasswordIsOneGuess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, login := rotate(t), loginWays["password"]
		r.a = New(r.users.lookup)
		r.refuse(login, 10, formerPassword)
		r.admitAtOnce(login, "battery")
		r.users.set(t, "ada", "correct", api.ScramSHA256)
		r.admitAtOnce(login, "correct")
	})
}

// The delay runs from the last failure, so a client whose timeout is shorter than the delay also gets its turn.
func TestImpatientClientLogsInAfterTheDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := rotate(t)
		r.refuse(loginWays["password"], 9, func(i int) string { return fmt.Sprint("guess", i) })
		for i := range 4 {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			if _, err := r.a.Password(ctx, "10.0.0.1", "ada", "battery"); (err == nil) != (i == 3) {
				t.Errorf("attempt %d: %v", i, err)
			}
			cancel()
		}
	})
}

func TestFormerCredentialsAreBounded(t *testing.T) {
	_, a := withUsers(t)
	for i := range formerMax + 1 {
		a.Retire(fmt.Sprint(i), api.ScramSHA256, Credential{})
	}
	for range formerPerUser + 1 {
		a.Retire("ada", api.ScramSHA256, Credential{})
	}
	if all, own := len(a.former.credentials), len(a.former.of("ada", api.ScramSHA256)); all > formerMax ||
		own != formerPerUser {
		t.Errorf("%d users are remembered, and %d credentials of one", all, own)
	}
}
