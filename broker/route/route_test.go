package route

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestPatience: a leader that serves a moment after its followers have heard of it is asked again soon, and one that
// goes on refusing is asked some ten times a second.
func TestPatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(Config{})
		defer r.Close()
		for _, servesAfter := range []time.Duration{3 * time.Millisecond, 20 * time.Millisecond, 10 * time.Second} {
			time.Sleep(time.Hour)
			r.Notify()
			heard, asked := time.Now(), 0
			for ; time.Since(heard) < servesAfter; asked++ {
				time.Sleep(r.Patience())
			}
			if late := time.Since(heard) - servesAfter; late > min(servesAfter, 100*time.Millisecond) {
				t.Errorf("a leader that serves after %v was found %v later", servesAfter, late)
			}
			if asked > 10+int(10*servesAfter.Seconds()) {
				t.Errorf("a leader that serves after %v was asked %d times", servesAfter, asked)
			}
		}
	})
}
