package main

import (
	"bufio"
	"context"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

//go:embed Tools.java
var toolsSource []byte

// toolHost is the JVM in which Kafka's tools run. It starts at the first use, and again after a failure.
type toolHost struct {
	jars, dir string
	cmd       *exec.Cmd
	in        io.Writer
	out       *bufio.Scanner
}

func (h *toolHost) start() error {
	source := filepath.Join(h.dir, "Tools.java")
	if err := os.WriteFile(source, toolsSource, 0o600); err != nil {
		return err
	}
	argv := java(h.jars, []string{"-Xms512M", "-Xmx512M", "-Duser.language=en", "-Duser.country=US"}, source)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	h.cmd, h.in, h.out = cmd, in, bufio.NewScanner(out)
	return nil
}

// run runs a tool to its end and returns the last lines of its output.
func (h *toolHost) run(ctx context.Context, argv ...string) (string, error) {
	if h.cmd == nil {
		if err := h.start(); err != nil {
			return "", err
		}
	}
	process := h.cmd.Process
	defer context.AfterFunc(ctx, func() { _ = process.Kill() })()
	fmt.Fprintln(h.in, strings.Join(argv, "\t")) // if the JVM has exited, its output ends too
	var lines []string
	for h.out.Scan() {
		if h.out.Text() == "END" {
			return strings.Join(lines, "\n"), nil
		}
		lines = append(lines[max(0, len(lines)-30):], h.out.Text())
	}
	h.stop()
	return "", fmt.Errorf("%s did not finish: %s", argv[0], strings.Join(lines, "\n"))
}

func (h *toolHost) pids() []int {
	if h.cmd == nil {
		return nil
	}
	return []int{h.cmd.Process.Pid}
}

func (h *toolHost) stop() {
	if h.cmd != nil {
		_ = h.cmd.Process.Kill()
		_ = h.cmd.Wait()
		h.cmd = nil
	}
}
