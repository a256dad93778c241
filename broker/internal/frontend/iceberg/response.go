package iceberg

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

// The results of handlers.
type (
	object      = map[string]any
	noContent   struct{}
	notModified struct{}
	tagged      struct {
		etag   string
		result any
	}
)

// failure is the specification's error model. Clients choose their exception by Code and Type.
type failure struct {
	Message string `json:"message"`
	Type    string `json:"type"`
	Code    int    `json:"code"`
}

func (f *failure) Error() string { return f.Message }

func refuse(status int, exception, format string, args ...any) error {
	return &failure{fmt.Sprintf(format, args...), exception, status}
}

func badRequest(message string) error {
	return &failure{message, exceptions[http.StatusBadRequest], http.StatusBadRequest}
}

var exceptions = map[int]string{
	http.StatusBadRequest:          "BadRequestException",
	http.StatusUnauthorized:        "NotAuthorizedException",
	http.StatusForbidden:           "ForbiddenException",
	http.StatusInternalServerError: "InternalServerError",
	http.StatusServiceUnavailable:  "ServiceUnavailableException",
}

func statusOf(err error) int {
	if refusal, ok := errors.AsType[*rest.Error](err); ok {
		return refusal.Status
	}
	switch code := api.CodeOf(err); {
	case code == api.CodeAuthenticationFailed:
		return http.StatusUnauthorized
	case code == api.CodeTopicNotAuthorized, code == api.CodeClusterNotAuthorized, code == api.CodePolicyViolation:
		return http.StatusForbidden
	case code == api.CodeThrottled:
		return http.StatusTooManyRequests
	case code == api.CodeInvalidRequest, code == api.CodeInvalidTopic:
		return http.StatusBadRequest
	case code.Retriable(), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

func failureOf(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	status, message := statusOf(err), err.Error()
	if e, ok := errors.AsType[*api.Error](err); ok {
		message = cmp.Or(e.Message, message)
	}
	return &failure{message, cmp.Or(exceptions[status], "RESTException"), status}
}

func respond(w http.ResponseWriter, r *http.Request, result any, err error) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(server.StallTimeout))
	h := w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	switch {
	case asksForToken(r):
		writeJSON(w, http.StatusBadRequest, noTokens)
	case err != nil:
		writeFailure(w, failureOf(err))
	default:
		writeResult(w, result)
	}
}

func writeFailure(w http.ResponseWriter, f *failure) {
	switch f.Code {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", `Bearer realm="Flotilla", Basic realm="Flotilla"`)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "1")
	}
	writeJSON(w, f.Code, object{"error": f})
}

func writeResult(w http.ResponseWriter, result any) {
	switch result := result.(type) {
	case tagged:
		w.Header().Set("ETag", result.etag)
		writeResult(w, result.result)
	case noContent:
		w.WriteHeader(http.StatusNoContent)
	case notModified:
		w.WriteHeader(http.StatusNotModified)
	default:
		writeJSON(w, http.StatusOK, result)
	}
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(body) // the client has gone
}
