package pulsarhttp

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

type object = map[string]any

// reply is a response in full.
type reply struct {
	status int
	header http.Header
	body   []byte
}

func jsonReply(status int, value any) reply {
	body, _ := json.Marshal(value)
	return reply{status, http.Header{"Content-Type": {"application/json"}}, body}
}

func textReply(text string) reply {
	return reply{http.StatusOK, http.Header{"Content-Type": {"text/plain"}}, []byte(text)}
}

func refuse(status int, format string, args ...any) error {
	return rest.Errorf(status, format, args...)
}

func statusOf(err error) int {
	switch r, refused := errors.AsType[*rest.Error](err); {
	case refused:
		return r.Status
	case errors.Is(err, admin.ErrInvalidSchema):
		return http.StatusUnprocessableEntity
	case errors.Is(err, admin.ErrIncompatible):
		return http.StatusConflict
	case errors.Is(err, admin.ErrNoSchema):
		return http.StatusNotFound
	}
	code := api.CodeOf(err)
	switch code {
	case api.CodeAuthenticationFailed:
		return http.StatusUnauthorized
	case api.CodeTopicNotAuthorized, api.CodeGroupNotAuthorized, api.CodeClusterNotAuthorized:
		return http.StatusForbidden
	case api.CodeUnknownTopicOrPartition, api.CodeOffsetOutOfRange, pulsar.CodeNotFound:
		return http.StatusNotFound
	case api.CodeInvalidPartitions:
		return http.StatusNotAcceptable
	case api.CodeTopicAlreadyExists, api.CodeDuplicateResource, admin.CodeNotEmpty:
		return http.StatusConflict
	case api.CodeThrottled:
		return http.StatusTooManyRequests
	case api.CodeInternal:
		return http.StatusInternalServerError
	}
	if code.Retriable() {
		return http.StatusServiceUnavailable
	}
	return http.StatusPreconditionFailed
}

func respond(w http.ResponseWriter, _ *http.Request, result any, err error) {
	r, complete := result.(reply)
	if err != nil {
		r = jsonReply(statusOf(err), object{"reason": err.Error()})
	} else if result == nil {
		r = reply{status: http.StatusNoContent}
	} else if !complete {
		if r = jsonReply(http.StatusOK, result); string(r.body) == "null" {
			r.body = nil // a policy that is not set
		}
	}
	maps.Copy(w.Header(), r.header)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(r.status)
	_, _ = w.Write(r.body)
}

// orEmpty keeps a nil map from becoming null.
func orEmpty(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}
