package main

import (
	"context"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// endsWith runs a command whose input stays open.
func endsWith(ctx context.Context, t *testing.T, want int, stdin io.Reader, args string) {
	t.Helper()
	code := make(chan int, 1)
	go func() {
		code <- run(ctx, strings.Fields(args+" --brokers 127.0.0.1:1 --timeout 1ms"), stdin, io.Discard, io.Discard)
	}()
	select {
	case got := <-code:
		if got != want {
			t.Errorf("%s: exit code %d, want %d", args, got, want)
		}
	case <-time.After(20 * time.Second):
		t.Errorf("%s goes on waiting for input", args)
	}
}

func TestInterruptedWhileAsking(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	silent, w := io.Pipe()
	defer w.Close()
	endsWith(ctx, t, cli.ExitInterrupted, silent, "user set ada")
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil || runtime.GOOS != "linux" {
		t.Skipf("no terminal: %v", err)
	}
	defer terminal.Close()
	endsWith(ctx, t, cli.ExitInterrupted, terminal, "topic delete orders")
}

// TestPasswordEndsWithItsLine: the command goes on to the brokers, of which there is none.
func TestPasswordEndsWithItsLine(t *testing.T) {
	silent, w := io.Pipe()
	defer w.Close()
	endsWith(t.Context(), t, cli.ExitUnavailable, io.MultiReader(strings.NewReader("secret\n"), silent), "user set ada")
}
