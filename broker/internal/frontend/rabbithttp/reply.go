package rabbithttp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

// object is a JSON object. It is a map because requests select and sort by the names of fields.
type object = map[string]any

// reply is a response. A handler returns one, as its result or its error, for a status other than 200.
type reply struct {
	status int
	body   any
	header map[string]string
}

func (r *reply) Error() string { return fmt.Sprint(r.status, r.body) }

var (
	noContent   = &reply{status: http.StatusNoContent}
	errNotFound = problem(http.StatusNotFound, "Object Not Found", "Not Found")
)

func problem(status int, kind, reason string) *reply {
	return &reply{status: status, body: object{"error": kind, "reason": reason}}
}

func badRequest(format string, args ...any) *reply {
	return problem(http.StatusBadRequest, "bad_request", fmt.Sprintf(format, args...))
}

func unauthorized(reason string) *reply {
	r := problem(http.StatusUnauthorized, "not_authorised", reason)
	r.header = map[string]string{"WWW-Authenticate": `Basic realm="Flotilla"`}
	return r
}

// failed is the reply of a health check that fails.
func failed(reason string) *reply {
	return &reply{status: http.StatusServiceUnavailable, body: object{"status": "failed", "reason": reason}}
}

// done turns the outcome of a change into that of a handler.
func done[T any](_ T, err error) (any, error) { return noContent, err }

func replyTo(result any, err error) *reply {
	if err != nil {
		return replyToError(err)
	}
	if r, ok := result.(*reply); ok {
		return r
	}
	return &reply{status: http.StatusOK, body: result}
}

func replyToRefusal(e *rest.Error) *reply {
	switch e.Status {
	case http.StatusForbidden:
		return problem(e.Status, "forbidden", e.Message)
	case http.StatusNotFound:
		return problem(e.Status, "Object Not Found",
			"Flotilla does not serve this path. The default virtual host is written %2F.")
	case http.StatusMethodNotAllowed:
		r := problem(e.Status, "method_not_allowed", "use "+strings.Join(e.Allowed, " or "))
		r.header = map[string]string{"Allow": strings.Join(e.Allowed, ", ")}
		return r
	case http.StatusMisdirectedRequest:
		return problem(e.Status, "misdirected_request", e.Message)
	case http.StatusServiceUnavailable:
		return failed(e.Message)
	}
	return problem(e.Status, "bad_request", e.Message)
}

func replyToError(err error) *reply {
	if e, ok := errors.AsType[*rest.Error](err); ok {
		return replyToRefusal(e)
	}
	if r, ok := errors.AsType[*reply](err); ok {
		return r
	}
	switch refusal, code := mq.RefusalOf(err), api.CodeOf(err); {
	case refusal == mq.NotFound:
		return problem(http.StatusNotFound, "not_found", err.Error())
	case refusal == mq.AccessRefused, code == api.CodeAuthenticationFailed, code == api.CodeTopicNotAuthorized,
		code == api.CodeClusterNotAuthorized:
		return unauthorized(err.Error())
	case code == api.CodeThrottled:
		return problem(http.StatusTooManyRequests, "too_many_requests", err.Error())
	case code.Retriable(), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return problem(http.StatusServiceUnavailable, "service_unavailable", err.Error())
	case refusal == 0 && code == api.CodeInternal:
		return problem(http.StatusInternalServerError, "internal_server_error", err.Error())
	}
	return badRequest("%v", err)
}

func (r *reply) write(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(server.StallTimeout)) // an import outlasts it
	h := w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	for key, value := range r.header {
		h.Set(key, value)
	}
	if r.body == nil {
		w.WriteHeader(r.status)
		return
	}
	h.Set("Content-Type", "application/json")
	w.WriteHeader(r.status)
	_ = json.NewEncoder(w).Encode(r.body) // fails if the client has left
}
