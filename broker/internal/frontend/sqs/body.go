package sqs

import (
	"errors"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/internal/frontend"
)

// bodyMax is the longest request: a batch of 1 MiB may need six bytes for each of its own.
const bodyMax = 8 << 20

// readBody is frontend.ReadBody with the size limit and the errors of SQS.
func readBody(r *http.Request, memory *frontend.Account, authenticate func(body []byte) error) ([]byte, error) {
	if r.ContentLength < 0 || r.ContentLength > bodyMax {
		return nil, malformed.errorf("The request must have a Content-Length of at most %d bytes.", bodyMax)
	}
	body, err := frontend.ReadBody(r, memory, authenticate)
	switch {
	case err == frontend.ErrNoMemory: // errors.Is would match any CodeThrottled
		return nil, unavailable.errorf("The broker is temporarily short of request memory: try again.")
	case errors.Is(err, frontend.ErrIncompleteBody):
		return nil, malformed.errorf("The request cannot be read: %v", err)
	}
	return body, err
}
