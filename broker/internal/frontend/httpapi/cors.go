package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

// origins are the sites whose pages may call the API. "*" admits all, but without the browser's stored credentials.
type origins []string

func parseOrigins(list []string) (out origins, _ error) {
	for _, given := range list {
		origin := strings.ToLower(strings.TrimSuffix(given, "/"))
		if origin != "*" {
			u, err := url.Parse(origin)
			if err != nil || u.Host == "" || origin != u.Scheme+"://"+u.Host || strings.Contains(origin, "*") {
				return nil, fmt.Errorf("--%s: %q must be SCHEME://HOST[:PORT] or *", originsFlag, given)
			}
			origin = strings.TrimSuffix(origin, map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
		}
		out = append(out, origin)
	}
	return out, nil
}

// answer sets the CORS headers. It returns true if it has answered a preflight request.
func (o origins) answer(w http.ResponseWriter, r *http.Request) bool {
	h, origin := w.Header(), r.Header.Get("Origin")
	h.Set("Vary", "Origin")
	switch {
	case slices.Contains(o, origin):
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
	case slices.Contains(o, "*"):
		h.Set("Access-Control-Allow-Origin", "*")
	default:
		return false
	}
	h.Set("Access-Control-Expose-Headers", "ETag, Location, Retry-After")
	if r.Method != http.MethodOptions {
		return false
	}
	h.Set("Access-Control-Allow-Methods", "GET, POST")
	h.Set("Access-Control-Allow-Headers", "Authorization, Cache-Control, Content-Encoding, Content-Type, "+
		"Idempotency-Key, If-Match, If-None-Match, Last-Event-ID")
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true
}

// check refuses writes by other sites. A browser sends a form without a preflight request, and with its stored
// credentials. So "*" admits only content types that need a preflight request.
func (o origins) check(r *http.Request) error {
	switch kind := mediaType(r); {
	case slices.Contains(o, r.Header.Get("Origin")), rest.CheckOrigin(r) == nil:
		return nil
	case !slices.Contains(o, "*"):
		return refuse(http.StatusForbidden, "origin %.100q is not in --%s", r.Header.Get("Origin"), originsFlag)
	case kind != jsonType && kind != ndjsonType:
		return refuse(http.StatusForbidden, "a cross-origin request needs the Content-Type %s or %s", jsonType, ndjsonType)
	}
	return nil
}
