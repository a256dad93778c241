package sqs

import (
	"errors"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// bodyMax is the longest request: a batch of 1 MiB may need six bytes for each of its own.
const bodyMax = 8 << 20

// discardMax is the longest refused request that is read to its end, so that its client sees the error. It applies
// before authentication, because a signature covers the body.
const discardMax = 32 << 20

// refuseLarge returns the error for a body of more than bodyMax.
func refuseLarge(r *http.Request) error {
	k := invalidParameter
	if targetOf(r) == targetPrefix+"SendMessageBatch" {
		k = batchTooLong
	}
	return k.errorf("The request is too long: it has %d bytes. A message or a batch can have at most %d bytes.",
		r.ContentLength, messageBytesMax)
}

// readBody is server.ReadBody with the size limit and the errors of SQS.
func readBody(r *http.Request, memory *server.Account, authenticate func(body []byte) error) ([]byte, error) {
	if r.ContentLength > bodyMax {
		return nil, refuseLarge(r)
	}
	if r.ContentLength < 0 {
		return nil, malformed.errorf("The request must have a Content-Length of at most %d bytes.", bodyMax)
	}
	body, err := server.ReadBody(r, memory, authenticate)
	switch {
	case err == server.ErrNoMemory: // errors.Is would match any CodeThrottled
		return nil, unavailable.errorf("The broker is temporarily short of request memory: try again.")
	case errors.Is(err, server.ErrIncompleteBody):
		return nil, malformed.errorf("The request cannot be read: %v", err)
	}
	return body, err
}
