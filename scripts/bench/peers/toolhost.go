package main

import (
	"bufio"
	"context"
	"embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

//go:embed java/*.java
var javaSources embed.FS

// toolHost is the JVM in which Kafka's tools and the keyed load run. It starts at the first use, and again after a
// failure.
type toolHost struct {
	jars, dir string
	classes   string   // the directory of the compiled javaSources
	options   []string // further ones for the JVM
	cmd       *exec.Cmd
	in        io.Writer
	out       *bufio.Scanner
}

// compile compiles javaSources, unless that is done.
func (h *toolHost) compile() error {
	if h.classes != "" {
		return nil
	}
	dir, err := os.MkdirTemp(h.dir, "tools-")
	if err != nil {
		return err
	}
	if err := os.CopyFS(dir, javaSources); err != nil {
		return err
	}
	sources := filepath.Join(dir, "java")
	out, err := exec.Command("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-d", dir, "-cp", jarsIn(h.jars),
		"-sourcepath", sources, filepath.Join(sources, "Tools.java"), filepath.Join(sources, "KeyedLoad.java"),
	).CombinedOutput()
	if err != nil {
		return fmt.Errorf("javac: %w: %s", err, out)
	}
	h.classes = dir
	return nil
}

func (h *toolHost) start() error {
	if err := h.compile(); err != nil {
		return err
	}
	// Consumers with a backlog hold up to 50 MB from each server.
	options := []string{"-Xms1G", "-Xmx2G", "-XX:+ExitOnOutOfMemoryError", "-Duser.language=en", "-Duser.country=US"}
	options = append(options, h.options...)
	argv := java(h.classes+string(os.PathListSeparator)+jarsIn(h.jars), options, "Tools")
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

// run runs one of Kafka's tools to its end and returns the last lines of its output.
func (h *toolHost) run(ctx context.Context, argv ...string) (string, error) {
	return h.follow(ctx, func(string) {}, append([]string{"org.apache.kafka.tools." + argv[0]}, argv[1:]...)...)
}

// follow runs a class to its end. It passes each line of the output to read as it comes, and returns the last lines.
func (h *toolHost) follow(ctx context.Context, read func(line string), argv ...string) (string, error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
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
		read(h.out.Text())
		lines = append(lines[max(0, len(lines)-30):], h.out.Text())
	}
	h.stop()
	return "", fmt.Errorf("%s did not finish: %s", argv[0], strings.Join(lines, "\n"))
}

// useOptions makes the next tool run in a new JVM with these options.
func (h *toolHost) useOptions(options ...string) {
	h.stop()
	h.options = options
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
