package cli

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// IsBrokenPipe reports whether a write has failed because the reader has gone. What was written before may be unread.
func IsBrokenPipe(err error) bool { return errors.Is(err, syscall.EPIPE) }

// DeferBrokenPipe runs a command that has to clean up if the reader of its output goes, such as by leaving a group. Its
// writes then fail with an error. SIGPIPE ends the process afterwards, as shells expect.
func (a *App) DeferBrokenPipe(command func() error) error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGPIPE)
	err := command()
	signal.Stop(signals)
	if IsBrokenPipe(err) {
		_, _ = io.WriteString(a.Stdout, "\n") // a Go program dies of SIGPIPE only in a write
	}
	return err
}
