package panics

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
)

const (
	module = "github.com/flotilla-log/flotilla/"
	self   = module + "broker/internal/base/panics"
)

// sharedState lists the packages and types whose state only a restart makes consistent again. A package includes the
// packages below it.
var sharedState = []string{
	module + "broker/metadata",
	module + "membership",
	module + "partition.sequencer", // a client's goroutine changes it, and closing that connection would not reset it
	module + "partition/stable",
	module + "partition/transport",
	module + "raftlog/journal",
	module + "raftlog/vfs",
	"github.com/hashicorp/raft",
}

// exitIfUnsafe ends the process if a panic has interrupted a function that cannot be abandoned halfway. The decision
// uses the stack, so it covers every entry point of a shared package and every callback that the package calls.
func exitIfUnsafe(e *Error, functions []string) {
	for _, name := range functions {
		if isShared(name) {
			exit(e, name+" may have left shared state inconsistent")
		}
	}
}

func isShared(function string) bool {
	return slices.ContainsFunc(sharedState, func(pkg string) bool {
		return strings.HasPrefix(function, pkg+".") || strings.HasPrefix(function, pkg+"/")
	})
}

// exit ends the process as an unrecovered panic does. It panics on a new goroutine, because a caller such as net/http
// would recover a panic on this one.
func exit(e *Error, reason string) {
	go func() { panic(fmt.Sprintf("%v [fatal: %s]\n\n%s", e.value, reason, e.stack)) }()
	select {}
}

// plainName turns "pkg.(*T[...]).method" into "pkg.T.method".
var plainName = strings.NewReplacer("(*", "", ")", "", "[...]", "")

// unwound lists the functions between the panic and Catch, innermost first. Only Catch's deferred function calls it.
func unwound() (functions []string) {
	pcs := make([]uintptr, 64)
	for runtime.Callers(0, pcs) == len(pcs) {
		pcs = make([]uintptr, 2*len(pcs))
	}
	frames := runtime.CallersFrames(pcs[:runtime.Callers(0, pcs)])
	for {
		frame, more := frames.Next()
		if !more || frame.Function == self+".Catch" {
			return functions
		}
		functions = append(functions, plainName.Replace(frame.Function))
	}
}

// siteOf returns the innermost function of this module.
func siteOf(functions []string) string {
	for _, name := range functions {
		if short, ok := strings.CutPrefix(name, module); ok && !strings.HasPrefix(name, self+".") {
			return short
		}
	}
	return "a library"
}
