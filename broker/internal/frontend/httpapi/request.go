package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

const (
	jsonType, ndjsonType = "application/json", "application/x-ndjson"
	// waitMsMax bounds a long poll.
	waitMsMax = 60_000
)

// object is a JSON object in a response.
type object = map[string]any

// request is one HTTP request. Its handler returns an error only if it has not begun the response.
type request struct {
	*http.Request
	server  *endpoint
	in      *rest.Request
	w       http.ResponseWriter
	control *http.ResponseController
	call    call
	query   url.Values
	// queryErr is the first error of number and choice.
	queryErr error

	ctx    context.Context // also ends with the session
	broker api.Broker
}

func (q *request) parseQuery() (err error) {
	if q.query, err = url.ParseQuery(q.URL.RawQuery); err != nil {
		return invalid("", "invalid query: %v", err)
	}
	known := strings.Fields(q.call.query)
	for name, values := range q.query {
		if !slices.Contains(known, name) {
			return invalid(name, "unknown parameter; this call takes %s", cmp.Or(strings.Join(known, ", "), "none"))
		} else if len(values) > 1 {
			return invalid(name, "is given more than once")
		}
	}
	return nil
}

func (q *request) number(name string, otherwise, least, most int64) int64 {
	if !q.query.Has(name) {
		return otherwise
	}
	n, err := integer(name, []byte(q.query.Get(name)), least, most)
	q.queryErr = cmp.Or(q.queryErr, err)
	return n
}

func (q *request) millis(name string, most int64) time.Duration {
	return time.Duration(q.number(name, 0, 0, most)) * time.Millisecond
}

// choice returns the first option by default.
func (q *request) choice(name string, options ...string) string {
	value := cmp.Or(q.query.Get(name), options[0])
	if !slices.Contains(options, value) && q.queryErr == nil {
		q.queryErr = invalid(name, "%.40q is not one of %s", value, strings.Join(options, ", "))
	}
	return value
}

// waiting returns a context that also ends when the broker stops.
func (q *request) waiting() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(q.ctx)
	detach := context.AfterFunc(q.server.front.Stopping, cancel)
	return ctx, func() {
		detach()
		cancel()
	}
}

// topic returns the topic in the path. It reports a topic as unknown only from current metadata.
func (q *request) topic() (api.TopicMetadata, error) {
	name := q.PathValue("topic")
	for synced := false; ; synced = true {
		switch t := q.broker.Metadata([]string{name}).Topics[0]; {
		case t.Denied:
			return t, api.Errorf(api.CodeTopicNotAuthorized, "not authorized to access topic %q", name)
		case !t.Unknown:
			return t, nil
		case synced:
			return t, api.Errorf(api.CodeUnknownTopicOrPartition, "there is no topic %q", name)
		case !q.broker.SyncMetadata(q.ctx):
			return t, errStaleMetadata
		}
	}
}

var errStaleMetadata = api.Errorf(api.CodeControllerNotAvailable,
	"the broker cannot confirm that its metadata is current: try again")

func (q *request) reply(status int, body any) error {
	text, err := json.Marshal(body)
	if err == nil {
		q.respond(status, jsonType, append(text, '\n'))
	}
	return err
}

// respond returns false if the client has gone.
func (q *request) respond(status int, contentType string, body []byte) bool {
	q.w.Header().Set("Content-Type", contentType)
	q.w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	q.w.WriteHeader(status)
	return q.send(body) == nil
}

// deliver is respond for messages. It charges their JSON to memory until the client has read it.
func (q *request) deliver(memory *server.Delivery, body []byte) bool {
	memory.Resize(int64(cap(body)))
	defer memory.Sending(server.ConnOf(q.Request))()
	return q.respond(http.StatusOK, jsonType, body)
}

// send writes and flushes a part of the response.
func (q *request) send(b []byte) error {
	defer q.in.EvictIfSlow(int64(len(b)))()
	_ = q.control.SetWriteDeadline(time.Now().Add(server.StallTimeout)) // on a closed connection the write fails too
	if _, err := q.w.Write(b); err != nil {
		return err
	}
	return q.control.Flush()
}

func mediaType(r *http.Request) string {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return kind
}
