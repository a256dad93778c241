package sqs

import (
	"errors"
	"io"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// bodyMax is the longest request: a batch of 1 MiB may need six bytes for each of its own.
const bodyMax = 8 << 20

// discardMax is the longest oversized request that is read to its end. Many clients read no response before they have
// sent everything, and would see only a closed connection.
const discardMax = 32 << 20

// refuseLarge discards a body of more than bodyMax, and returns the error for it.
func refuseLarge(r *http.Request) error {
	if r.ContentLength <= discardMax && r.Header.Get("Expect") == "" {
		_, _ = io.Copy(io.Discard, r.Body) // fails if the client has left
	}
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
