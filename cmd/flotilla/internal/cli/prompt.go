package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

// Confirming completes a command that asks before it runs. action describes it for the prompt.
func (a *App) Confirming(
	cmd *cobra.Command, action func(args []string) string, run func(context.Context, *client.Admin, []string) error,
) *cobra.Command {
	yes := cmd.Flags().BoolP("yes", "y", false, "skip the confirmation prompt")
	CLIOnly(cmd, "yes")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := a.Confirm(cmd.Context(), *yes, action(args)); err != nil {
			return err
		}
		return a.WithAdmin(func(admin *client.Admin) error { return run(cmd.Context(), admin, args) })
	}
	return cmd
}

// Confirm asks a person at a terminal; a program has to say --yes. Both are told which profile is in use.
func (a *App) Confirm(ctx context.Context, yes bool, what string) error {
	if yes {
		return nil
	}
	if a.profileInUse != "" {
		what += " (profile " + a.profileInUse + ")"
	}
	f, ok := a.Stdin.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return UsageErrorf("to %s, pass --yes", what)
	}
	fmt.Fprintf(a.Stderr, "Really %s? This cannot be undone. [y/N] ", what)
	answer, err := readLine(ctx, a.Stdin)
	if err != nil {
		return WithCode(ExitInterrupted, errors.New("no answer"))
	}
	if word := strings.ToLower(strings.TrimSpace(answer)); word != "y" && word != "yes" {
		return WithCode(ExitInterrupted, errors.New("not confirmed"))
	}
	return nil
}

// readLine reads a line without its end, unless ctx ends first. Nothing interrupts a read of standard input, so its
// goroutine is left to the end of the process then.
func readLine(ctx context.Context, r io.Reader) (string, error) {
	var line string
	read := make(chan error, 1)
	go func() {
		var err error
		line, err = textfile.FirstLine(r, passwordMax)
		read <- err
	}()
	select {
	case err := <-read:
		return line, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// passwordMax is the longest password, in bytes.
const passwordMax = 4096

// FirstLine reads a secret, without its line end.
func FirstLine(ctx context.Context, r io.Reader) (string, error) {
	line, err := readLine(ctx, r)
	if err == nil && line == "" {
		return "", errors.New("it is empty")
	}
	return line, err
}
