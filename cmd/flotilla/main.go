// Command flotilla is all of Flotilla in one binary: the broker, a cluster for development, and the command line to
// both.
//
// main only calls run, and root.go lists the commands. Each subject has a package below internal, and internal/cli has
// what they share. The tests here run whole commands.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// sameSignal is within how long two signals count as one. timeout(1) signals the process and then its group.
const sameSignal = 200 * time.Millisecond

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal asks for an orderly end; a second one gets the default behaviour, which is to die at once.
	context.AfterFunc(ctx, func() { time.AfterFunc(sameSignal, stop) })
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
