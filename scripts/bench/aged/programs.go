package main

// Some clients are programs in Java or Python. Their paths are relative to the root of the repository, where 'make
// bench-aged' installs their libraries.

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
)

// program returns a command that inherits no environment but PATH.
func program(env []string, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env, cmd.Stderr = append([]string{"PATH=" + os.Getenv("PATH")}, env...), os.Stderr
	return cmd
}

// java returns a command that compiles and runs a source file. The options leave the processors to the brokers.
func java(env []string, jars string, args ...string) *exec.Cmd {
	options := []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dslf4j.internal.verbosity=ERROR",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", jars + "/*"}
	return program(env, "java", append(options, args...)...)
}

// eachLine runs a command until it or ctx ends, and passes on each line of its output.
func eachLine(ctx context.Context, cmd *exec.Cmd, got func(line string) error) error {
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if err := got(lines.Text()); err != nil {
			return errors.Join(fmt.Errorf("the line %q: %w", lines.Text(), err), cmd.Process.Kill(), cmd.Wait())
		}
	}
	return cmd.Wait()
}

// follow runs a command in the background, as eachLine does, until stop is called. An earlier end fails the row.
func (y *tally) follow(ctx context.Context, cmd *exec.Cmd, got func(line string) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err := eachLine(ctx, cmd, got)
		y.violate(errors.Join(fmt.Errorf("%s has ended", cmd.Args[0]), err))
	}()
	return func() {
		cancel()
		<-ended
	}
}
