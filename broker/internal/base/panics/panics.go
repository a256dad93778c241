// Package panics limits the effect of a panic to one connection or one partition.
//
// Reporter.Run recovers a panic, logs its stack, counts it and returns it as an error. The caller then discards the
// state that the failed code was using: it closes the connection, suspends the task or reopens the replica. Group and
// WaitGroup pass a panic from a child goroutine to the goroutine that waits for the child.
//
// A panic that may have left shared state inconsistent is never recovered. It ends the process (see fatal.go). A
// recovered panic leaves no mutex locked, because code that can panic under a lock unlocks with defer. A test in this
// package checks the source for that.
package panics

import (
	"errors"
	"fmt"
	"runtime/debug"
)

// ErrInjected is the value that tests panic with. In a test binary, a Reporter ends the process for any other value,
// so that recovery cannot hide a bug from the tests or the simulation.
var ErrInjected = errors.New("injected panic")

// Error is a recovered panic. Its text names the function that panicked. The text omits the panic's value, which may
// contain another user's data.
type Error struct {
	value any
	site  string
	stack []byte
}

func (e *Error) Error() string { return "panic in " + e.site }

// Raise resumes the panic on the calling goroutine, with its original stack. It does nothing if e is nil.
func (e *Error) Raise() {
	if e != nil {
		panic(raised{e})
	}
}

// raised is the value of a resumed panic. The runtime prints its text if nobody recovers it.
type raised struct{ cause *Error }

func (r raised) Error() string { return fmt.Sprintf("%v\n\n%s", r.cause.value, r.cause.stack) }

// Catch calls f and returns its panic, or nil. It reports nothing: the caller must pass the result on with Raise.
func Catch(f func()) (caught *Error) {
	defer func() {
		switch value := recover().(type) {
		case nil:
		case raised:
			caught = value.cause
			exitIfUnsafe(caught, unwound())
		default:
			functions := unwound()
			caught = &Error{value: value, site: siteOf(functions), stack: debug.Stack()}
			exitIfUnsafe(caught, functions)
		}
	}()
	f()
	return nil
}

// Cleanup calls f. If f panics, Cleanup calls release and the panic continues.
func Cleanup(f, release func()) {
	returned := false
	defer func() {
		if !returned {
			release()
		}
	}()
	f()
	returned = true
}
