package rest

import "fmt"

// Error is a refusal that has an HTTP status. This package uses these:
//
//	400  the body cannot be read
//	403  the request comes from a foreign site
//	404  no route has the path
//	405  no route has the path and the method
//	413  the body is too large
//	421  authentication is disabled, and the Host header does not name this broker
//	503  the broker is not ready
type Error struct {
	Status  int
	Message string
	// Allowed lists the methods of the path, if a Router has refused with status 405.
	Allowed []string
}

// Errorf returns an *Error.
func Errorf(status int, format string, args ...any) error {
	return &Error{Status: status, Message: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }
