package main

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// exitTime is how long a process may take to print its stacks, and how long its output may stay open after its exit.
const exitTime = 10 * time.Second

// execTest runs a test binary, once or as o.repeat says. The go command has started this process in the folder of the
// package.
func execTest(o options, tier string, command []string) error {
	root := os.Getenv(rootVariable)
	l, err := readList(root)
	if err != nil {
		return err
	}
	here, err := os.Getwd()
	if err != nil {
		return err
	}
	dir, err := filepath.Rel(root, here)
	if err != nil {
		return err
	}
	r := l.rules[dir]
	// The go command caches a result only if it finds this log of the test's inputs, and with -exec it asks for none.
	log := "-test.testlogfile=" + filepath.Join(filepath.Dir(command[0]), "testlog.txt")
	// The caller's flags come last, so that its -run takes precedence.
	b := binary{argv: slices.Concat(command[:1], r.flags(tier), command[1:], []string{log}), hang: o.hang}
	b.watched = func(test string) bool { return tier == quick || tier == all && r.isQuick(test) }
	if o.repeat.rounds == 0 {
		return b.run(nil)
	}
	return o.repeat.run(b, dir)
}

// binary is the test binary of a package.
type binary struct {
	argv    []string
	hang    time.Duration          // how long a test may make no progress; 0: no limit
	watched func(test string) bool // whether that limit applies to a top-level test
}

// run runs the binary with further variables and flags, and passes its output on. It returns errReported if the binary
// fails.
func (b binary) run(env []string, flags ...string) error {
	cmd := exec.Command(b.argv[0], slices.Concat(b.argv[1:], flags)...)
	output, input := io.Pipe()
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), input, input
	cmd.WaitDelay = exitTime // a process that a test has left behind may hold the output open
	if err := cmd.Start(); err != nil {
		return err
	}
	exit := make(chan error, 1)
	go func() {
		exit <- cmd.Wait()
		_ = input.Close()
	}()
	hanging := b.watch(cmd.Process, readLines(output))
	for _, test := range hanging {
		fmt.Printf("%s--- FAIL: %s (%.2fs)\n", marker, test, b.hang.Seconds())
	}
	if err := <-exit; err != nil {
		fmt.Println(err)
		return errReported
	}
	return nil
}

// watch copies a process's output until it ends. If tests hang, watch makes the process print its stacks and exit, and
// returns their top-level names.
func (b binary) watch(process *os.Process, lines <-chan string) (hanging []string) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGQUIT, syscall.SIGTERM) // the go command sends SIGQUIT after its timeout
	defer signal.Stop(signals)
	// A count of ticks leaves out the time in which the run was suspended.
	tick := cmp.Or(min(time.Second, b.hang/10), time.Second)
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	var kill <-chan time.Time
	p := newProgress(b.watched)
	for {
		select {
		case line, more := <-lines:
			if !more {
				return hanging
			}
			p.read(line)
			fmt.Print(line)
		case s := <-signals:
			_ = process.Signal(s)
		case <-kill:
			_ = process.Kill()
		case <-ticker.C:
			p.advance(tick)
			tests := p.hanging(b.hang)
			if b.hang == 0 || len(tests) == 0 {
				continue
			}
			ticker.Stop()
			hanging = b.announce(tests)
			_ = process.Signal(syscall.SIGQUIT)
			kill = time.After(exitTime)
		}
	}
}

// announce says that tests hang, and returns their top-level names. The stacks become the output of the last one.
func (b binary) announce(tests []string) (top []string) {
	for _, test := range tests {
		if test != outsideTests {
			fmt.Printf("%s=== NAME  %s\n", marker, test)
			top = append(top, topLevel(test))
		}
		fmt.Printf("%s hangs: it has made no progress for %s. On a very slow machine, raise HANG_TIMEOUT.\n", test, b.hang)
	}
	return slices.Compact(top)
}

// readLines yields whole lines, and closes the channel at the end of the input.
func readLines(input io.Reader) <-chan string {
	lines := make(chan string)
	go func() {
		defer close(lines)
		for r := bufio.NewReader(input); ; {
			line, err := r.ReadString('\n')
			if line != "" {
				lines <- strings.TrimSuffix(line, "\n") + "\n"
			}
			if err != nil {
				return
			}
		}
	}()
	return lines
}
