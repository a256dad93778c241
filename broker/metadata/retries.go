package metadata

import (
	"encoding/json"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
)

// The state machine remembers only maxRequests commands, which a busy cluster applies in about a second. So from
// feature.FanOut on, a retry says when its first attempt began. If the state machine has forgotten a command since
// then, it refuses the retry, which could otherwise undo later changes.

var errLateRetry = api.Errorf(api.CodeRequestTimedOut, "too many changes have followed the first attempt")

// asRetry marks an encoded command that may have been applied at some index after the given one.
func asRetry(data []byte, after uint64) ([]byte, error) {
	var e envelope
	if err := json.Unmarshal(data[1:], &e); err != nil {
		return nil, fmt.Errorf("%w: command: %w", ErrMalformed, err)
	}
	e.RetryAfter = after
	return e.encode()
}

func (f *fsm) mayHaveForgotten(e envelope) bool {
	return e.RetryAfter > 0 && len(f.ring) == maxRequests && f.requests[f.ring[0]].Result.Index > e.RetryAfter+1
}
