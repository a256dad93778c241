package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A run prints preparedLine when its cluster and its log are ready, waits for a line of input, and at last prints its
// result behind resultPrefix.
const preparedLine, resultPrefix = "prepared", "result "

// runTimeMax ends a run that hangs where patience does not apply.
const runTimeMax = 5 * patience

func (s *sweep) trialDir(t *trial) string { return filepath.Join(s.logs, fmt.Sprint("trial-", t.seed)) }

// runRound runs a trial once on each build. Both are prepared side by side. In the first round, and if the readers
// mostly wait, they are also measured so. Otherwise each has the machine alone, and the order alternates.
func (s *sweep) runRound(ctx context.Context, t *trial, values string, round int) (results pairedRuns, _ error) {
	var errs [2]error
	var starts [2]chan struct{}
	var prepared sync.WaitGroup
	var ended [2]sync.WaitGroup
	s.machine.RLock()
	for build, binary := range [...]string{releaseBuild: s.from, candidateBuild: s.binary} {
		starts[build] = make(chan struct{})
		prepared.Add(1)
		ended[build].Go(func() {
			arrive := sync.OnceFunc(prepared.Done)
			defer arrive()
			dir := filepath.Join(s.trialDir(t), fmt.Sprint(buildNames[build], "-", round+1))
			args := []string{"-ordinary", "-short", "-trial", "-values", values, "-seed", fmt.Sprint(t.seed),
				"-logs", dir, "-flotilla", binary, "-from", s.from}
			results[build], errs[build] = runChild(ctx, dir, args, func() {
				arrive()
				<-starts[build]
			})
		})
	}
	prepared.Wait()
	sideBySide := round == 0 || t.task > 0
	if sideBySide {
		defer s.machine.RUnlock()
	} else {
		s.machine.RUnlock()
		s.machine.Lock()
		defer s.machine.Unlock()
	}
	first, second := round%2, (round+1)%2
	close(starts[first])
	if !sideBySide {
		ended[first].Wait()
	}
	close(starts[second])
	ended[first].Wait()
	ended[second].Wait()
	return results, errors.Join(errs[:]...)
}

// runChild starts this program again, and keeps its output in dir. The run is measured when awaitStart has returned.
func runChild(ctx context.Context, dir string, args []string, awaitStart func()) (result runResult, err error) {
	self, err := os.Executable()
	err = errors.Join(err, os.RemoveAll(dir), os.MkdirAll(dir, 0o700))
	if err != nil {
		return result, err
	}
	log, err := os.Create(filepath.Join(dir, "output.txt"))
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	ctx, cancel := context.WithTimeout(ctx, runTimeMax)
	defer cancel()
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Minute
	var complaint strings.Builder
	cmd.Stderr = &complaint
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr); err != nil {
		return result, err
	}
	if err := cmd.Start(); err != nil {
		return result, err
	}
	resultErr := errors.New("it has printed no result")
	for lines := bufio.NewScanner(output); lines.Scan(); {
		_, _ = fmt.Fprintln(log, lines.Text())
		if encoded, ok := strings.CutPrefix(lines.Text(), resultPrefix); ok {
			resultErr = json.Unmarshal([]byte(encoded), &result)
		} else if lines.Text() == preparedLine {
			awaitStart()
			_, _ = fmt.Fprintln(input) // Wait reports a child that has ended
		}
	}
	err = cmd.Wait()
	_, _ = log.WriteString(complaint.String())
	if err == nil {
		err = resultErr
	}
	if err != nil {
		return result, fmt.Errorf("the run %s has failed: %w\n%.2000s", filepath.Base(dir), err, complaint.String())
	}
	return result, nil
}
