package registry

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

// The error codes that arise outside the registry itself.
const (
	badRequest   schemas.Code = 400
	unauthorized schemas.Code = 401
	throttled    schemas.Code = 429
	storeError   schemas.Code = 50001
	timedOut     schemas.Code = 50002
	noLeader     schemas.Code = 50004
)

type object = map[string]any

// bareText is a result that is sent without JSON encoding.
type bareText string

// codeOfStatus returns the code for a refusal of package rest.
func codeOfStatus(status int) schemas.Code {
	switch status {
	case http.StatusForbidden:
		return schemas.Forbidden
	case http.StatusRequestEntityTooLarge:
		return schemas.TooLarge
	}
	return schemas.Code(status)
}

func errorCode(err error) schemas.Code {
	if refusal, ok := errors.AsType[*rest.Error](err); ok {
		return codeOfStatus(refusal.Status)
	}
	if code := schemas.CodeOf(err); code != 0 {
		return code
	}
	switch code := api.CodeOf(err); {
	case code == api.CodeAuthenticationFailed:
		return unauthorized
	case code == api.CodeThrottled:
		return throttled
	case code == api.CodeRequestTimedOut, errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return timedOut
	case code == api.CodeInternal, code == api.CodeStorageFull, code == api.CodeStorageError:
		return storeError
	case code.Retriable():
		return noLeader
	}
	return schemas.NotPermitted
}

// mediaType returns the first of the API's types that the client accepts.
func mediaType(r *http.Request) string {
	const preferred = "application/vnd.schemaregistry.v1+json"
	for accepted := range strings.SplitSeq(r.Header.Get("Accept"), ",") {
		name, _, _ := strings.Cut(accepted, ";")
		switch name = strings.TrimSpace(name); name {
		case preferred, "application/vnd.schemaregistry+json", "application/json":
			return name
		}
	}
	return preferred
}

func respond(w http.ResponseWriter, r *http.Request, result any, err error) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(server.StallTimeout))
	h := w.Header()
	h.Set("Content-Type", mediaType(r))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	if err != nil {
		code, message := errorCode(err), err.Error()
		if e, ok := errors.AsType[*api.Error](err); ok {
			message = e.Message
		}
		result = object{"error_code": code, "message": message}
		if code == unauthorized {
			h.Set("WWW-Authenticate", `Basic realm="Flotilla"`)
		}
		if code >= 1000 {
			code /= 100
		}
		w.WriteHeader(int(code))
	}
	if _, ok := result.(noContent); ok {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	if text, ok := result.(bareText); ok {
		_, _ = io.WriteString(w, string(text))
		return
	}
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(result)
}
