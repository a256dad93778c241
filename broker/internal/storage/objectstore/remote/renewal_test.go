package remote

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRenewalOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fetches atomic.Int32
		var down atomic.Bool
		r := NewRenewal(func(ctx context.Context) (int32, time.Time, error) {
			n := fetches.Add(1)
			if down.Load() {
				<-ctx.Done()
				return 0, time.Time{}, ctx.Err()
			}
			return n, time.Now().Add(time.Hour), nil
		})
		defer r.Close()
		expect := func(after time.Duration, value int32, wait time.Duration, target error) {
			t.Helper()
			began := <-time.After(after)
			got, err := r.Get(t.Context())
			if got != value || !errors.Is(err, target) || time.Since(began) != wait {
				t.Fatalf("got %d, %v after %s", got, err, time.Since(began))
			}
		}
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() { _, _ = r.Get(t.Context()) })
		}
		wg.Wait()
		expect(29*time.Minute, 1, 0, nil)
		expect(2*time.Minute, 1, 0, nil) // starts the renewal
		expect(time.Second, 2, 0, nil)
		down.Store(true)
		expect(40*time.Minute, 2, 0, nil)
		expect(19*time.Minute, 2, 0, nil)
		expect(time.Minute, 0, fetchTimeout, context.DeadlineExceeded)
		expect(0, 0, 0, context.DeadlineExceeded) // no new fetch before the pause has passed
		down.Store(false)
		expect(fetchPause, 6, 0, nil)
	})
}

func TestRenewalRefusesExpiredCredentials(t *testing.T) {
	r := NewRenewal(func(context.Context) (string, time.Time, error) { return "old", time.Now(), nil })
	if got, err := r.Get(t.Context()); got != "" || err == nil || !strings.Contains(err.Error(), "clock") {
		t.Errorf("got %q, %v", got, err)
	}
	r.Close()
	if _, err := r.Get(t.Context()); !errors.Is(err, context.Canceled) {
		t.Errorf("after Close: %v", err)
	}
}
