package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

// problem is an error in the format of RFC 9457.
type problem struct {
	status       int
	code, detail string
	field        string
	line         int
	more         object // further extension members
}

func refuse(status int, format string, args ...any) *problem {
	code := strings.ToUpper(strings.ReplaceAll(http.StatusText(status), " ", "_"))
	return &problem{status: status, code: code, detail: fmt.Sprintf(format, args...), more: object{}}
}

func invalid(field, format string, args ...any) *problem {
	return problemOf(api.Errorf(api.CodeInvalidRequest, format, args...)).in(field)
}

// in prepends a name to the path of the field.
func (p *problem) in(field string) *problem {
	p.field = strings.Trim(fmt.Sprintf("%.100s.%s", field, p.field), ".")
	return p
}

func (p *problem) on(line int) *problem {
	p.line = line
	return p
}

// of names the item of a body.
func (p *problem) of(text []byte, index, at int) *problem {
	p.more["index"] = index
	return p.on(lineAt(text, at))
}

func (p *problem) Error() string {
	text := p.detail
	if p.field != "" {
		text = p.field + ": " + text
	}
	if p.line > 0 {
		text = fmt.Sprintf("line %d: %s", p.line, text)
	}
	return text
}

func (p *problem) retriable() bool {
	return p.status == http.StatusTooManyRequests || p.status > http.StatusInternalServerError
}

func (p *problem) encode() []byte {
	out := object{"type": "about:blank", "title": http.StatusText(p.status), "status": p.status, "code": p.code,
		"detail": p.Error()}
	if p.field != "" {
		out["field"] = p.field
	}
	if p.line > 0 {
		out["line"] = p.line
	}
	maps.Copy(out, p.more)
	text, _ := json.Marshal(out) // it holds only strings, integers and lists of them
	return append(text, '\n')
}

func problemOf(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	if e, ok := errors.AsType[*rest.Error](err); ok {
		return refuse(e.Status, "%s", e.Message)
	}
	code := api.CodeOf(err)
	if code == api.CodeInternal && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		code = api.CodeRequestTimedOut
	}
	p := &problem{status: statusOf(code), code: code.String(), detail: err.Error(), more: object{}}
	e, _ := errors.AsType[*api.Error](err)
	if code == api.CodeOffsetOutOfRange || code == api.CodeExpectedOffsetMismatch {
		p.more["start_offset"], p.more["end_offset"] = e.LogStart, e.HighWatermark
	}
	return p
}

func statusOf(code api.Code) int {
	switch code {
	case api.CodeInternal:
		return http.StatusInternalServerError
	case api.CodeAuthenticationFailed:
		return http.StatusUnauthorized
	case api.CodeTopicNotAuthorized, api.CodeGroupNotAuthorized, api.CodeClusterNotAuthorized, api.CodePolicyViolation:
		return http.StatusForbidden
	case api.CodeUnknownTopicOrPartition, api.CodeUnknownGroup:
		return http.StatusNotFound
	case api.CodeTopicAlreadyExists, api.CodeExpectedOffsetMismatch, api.CodeLockLost, api.CodeUnknownMember,
		api.CodeIllegalGeneration, api.CodeGroupNotEmpty:
		return http.StatusConflict
	case api.CodeKeyConflict:
		return http.StatusPreconditionFailed
	case api.CodeMessageTooLarge:
		return http.StatusRequestEntityTooLarge
	case api.CodeOffsetOutOfRange:
		return http.StatusRequestedRangeNotSatisfiable
	case api.CodeInvalidRecord, api.CodeInvalidTimestamp:
		return http.StatusUnprocessableEntity
	case api.CodeThrottled:
		return http.StatusTooManyRequests
	case api.CodeRequestTimedOut:
		return http.StatusGatewayTimeout
	case api.CodeStorageFull:
		return http.StatusInsufficientStorage
	}
	if code.Retriable() {
		return http.StatusServiceUnavailable
	}
	return http.StatusBadRequest
}

func (q *request) fail(err error) {
	p, wait := problemOf(err), time.Second
	if q.broker != nil {
		wait += q.broker.Throttled(q.call.usage)
	}
	switch {
	case p.retriable() && q.call.name == followCall:
		q.reconnectLater(p, wait)
		return
	case p.retriable():
		q.w.Header().Set("Retry-After", strconv.Itoa(int(wait.Seconds())))
	case p.status == http.StatusUnauthorized:
		q.w.Header().Set("WWW-Authenticate", `Basic realm="Flotilla", charset="UTF-8"`)
	}
	if q.call.usage == api.UsesProduce && p.more["stored"] == nil && q.call.name != appendCall {
		p.more["stored"] = 0
	}
	if strings.HasPrefix(q.call.path, "/v3/") {
		maps.Copy(p.more, failureV3(p))
	}
	if q.ContentLength < 0 || q.ContentLength > server.SmallRequest {
		q.w.Header().Set("Connection", "close")
	}
	q.respond(p.status, "application/problem+json", p.encode())
}
