package remote

import "time"

// RenewEarly makes the next Get start a fetch. The cached credentials stay in use until a fetch succeeds.
func (r *Renewal[T]) RenewEarly() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nextFetch = time.Time{}
}

// Discard drops the cached credentials if they are those that the service has refused. The next Get waits for a fetch.
func (r *Renewal[T]) Discard(refused func(T) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.expires.IsZero() && refused(r.value) {
		r.expires, r.nextFetch = time.Time{}, time.Time{}
	}
}
