package main

import (
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// checkHangup sends SIGHUP to a produce command whose standard output no longer takes writes, like a lost terminal.
func (b *blackBox) checkHangup() {
	must := func(err error) {
		b.t.Helper()
		if err != nil {
			b.t.Fatal(err)
		}
	}
	// If the tests run under nohup, a handler keeps the command from inheriting that the signal is ignored.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	b.cli(cli.ExitOK, "topic", "create", "hangup", "--partitions", "1")
	readOnly, err := os.Open(os.DevNull)
	must(err)
	defer readOnly.Close()
	var stderr strings.Builder
	cmd := b.command("produce", "hangup")
	cmd.Stdout, cmd.Stderr = readOnly, &stderr
	stdin, err := cmd.StdinPipe()
	must(err)
	must(cmd.Start())
	_, err = io.WriteString(stdin, "a\nb\n")
	must(err)
	b.cli(cli.ExitOK, "consume", "hangup", "--count", "2")
	must(cmd.Process.Signal(syscall.SIGHUP))
	err = cmd.Wait()
	if cmd.ProcessState.ExitCode() != cli.ExitInterrupted || !strings.Contains(stderr.String(), "--from-line 3\n") {
		b.t.Errorf("%v: %s", err, &stderr)
	}
}
