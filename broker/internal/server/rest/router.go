package rest

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Router finds the route of a request. Unlike http.ServeMux, it never cleans a path or redirects. An object may have
// any name, such as "..", and a request for it must not reach its parent.
//
// The zero value is ready to use. Match is safe for concurrent use after the last Add.
type Router[T any] struct {
	// HeadAsGet serves HEAD requests with the routes for GET.
	HeadAsGet bool
	// Accepts reports whether a variable may have a value. If it is nil, a variable may have any value but "".
	Accepts func(variable, value string) bool

	routes []route[T]
}

type route[T any] struct {
	method   string
	pattern  string // with the method
	segments []string
	target   T
}

// Add appends a route. A segment of the form {name} is a variable. The first route that fits a request wins.
func (rt *Router[T]) Add(method, pattern string, target T) {
	rt.routes = append(rt.routes, route[T]{method, method + " " + pattern, strings.Split(pattern, "/"), target})
}

// Match returns the target for the method of r and an escaped path, and sets the Pattern and the path values of r. It
// fails with an *Error of status 404 or 405.
func (rt *Router[T]) Match(r *http.Request, path string) (target T, _ *Error) {
	method, segments := r.Method, strings.Split(path, "/")
	if rt.HeadAsGet && method == http.MethodHead {
		method = http.MethodGet
	}
	var allowed []string
	for _, route := range rt.routes {
		if !slices.EqualFunc(route.segments, segments, rt.fits) {
			continue
		}
		if route.method == method {
			r.Pattern = route.pattern
			setPathValues(r, route.segments, segments)
			return route.target, nil
		}
		allowed = append(allowed, route.method)
	}
	status := http.StatusNotFound
	if allowed != nil {
		status = http.StatusMethodNotAllowed
	}
	return target, &Error{Status: status, Message: http.StatusText(status), Allowed: allowed}
}

func (rt *Router[T]) fits(pattern, segment string) bool {
	name, ok := variableOf(pattern)
	if !ok {
		return pattern == segment
	}
	value, err := url.PathUnescape(segment)
	if err != nil {
		return false
	}
	if rt.Accepts != nil {
		return rt.Accepts(name, value)
	}
	return value != ""
}

func setPathValues(r *http.Request, patterns, segments []string) {
	for i, pattern := range patterns {
		if name, ok := variableOf(pattern); ok {
			value, _ := url.PathUnescape(segments[i]) // fits has checked the escapes
			r.SetPathValue(name, value)
		}
	}
}

func variableOf(pattern string) (name string, ok bool) {
	name, ok = strings.CutPrefix(pattern, "{")
	return strings.TrimSuffix(name, "}"), ok
}

// RawPath returns the path as the client has sent it. URL.EscapedPath would turn %2F into a slash if the client has
// left any other character unescaped.
func RawPath(r *http.Request) string { return cmp.Or(r.URL.RawPath, r.URL.EscapedPath()) }

// Path is RawPath without a slash at the end. For DELETE the slash stays, because it is more likely to precede a name
// that a script has left empty.
func Path(r *http.Request) string {
	if r.Method == http.MethodDelete {
		return RawPath(r)
	}
	return strings.TrimSuffix(RawPath(r), "/")
}
