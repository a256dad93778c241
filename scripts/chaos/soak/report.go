package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// alarming matches log lines that no step justifies, including those of recovered panics.
var alarming = regexp.MustCompile(`(?i)panic|fatal error:|DATA RACE|replica is (damaged|corrupt)|partition differ`)

func (s *soak) logf(format string, args ...any) {
	fmt.Printf("%s %5.0f s  %s\n", time.Now().Format(time.TimeOnly), time.Since(s.began).Seconds(),
		fmt.Sprintf(format, args...))
}

// report prints what each workload did.
func (s *soak) report() {
	fmt.Printf("\n%-40s %8s  %s\n", "workload", "count", "longest wait after a step")
	for _, w := range s.workloads {
		for _, c := range w.counters {
			fmt.Printf("%-40s %8d  %.1f s\n", w.name+": "+c.name, c.Load(), c.longestWait.Seconds())
		}
	}
	fmt.Println("\nClient errors, which are expected while brokers are down:")
	for _, w := range s.workloads {
		w.clientErrors.print(w.name)
	}
	fmt.Println()
}

// checkLogs reports the first alarming line of each broker, with the lines that follow it.
func (c *cluster) checkLogs() error {
	const shown = 12
	return c.eachLog(func(name string, log []byte) error {
		lines := strings.Split(string(log), "\n")
		for i, line := range lines {
			if alarming.MatchString(line) {
				return fmt.Errorf("%s:%d: %s", name, i+1, strings.Join(lines[i:min(i+shown, len(lines))], "\n  "))
			}
		}
		return nil
	})
}

// setAsideLine begins what a broker logs when it is set aside.
const setAsideLine = "this broker is set aside"

// setAside returns an error for each broker that has been set aside.
func (c *cluster) setAside() error {
	return c.eachLog(func(name string, log []byte) error {
		before, _, found := strings.Cut(string(log), setAsideLine)
		if !found {
			return nil
		}
		return fmt.Errorf("%s:%d: a broker was set aside without a fault", name, strings.Count(before, "\n")+1)
	})
}

func (c *cluster) saveLogs(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return c.eachLog(func(name string, log []byte) error { return os.WriteFile(filepath.Join(dir, name), log, 0o600) })
}

// eachLog calls f with the log of each broker that was ever started.
func (c *cluster) eachLog(f func(name string, log []byte) error) error {
	errs := []error{c.eachOwnLog(f)}
	if c.other != nil && c.other.procs != nil {
		errs = append(errs, c.other.eachOwnLog(func(name string, log []byte) error { return f("other-"+name, log) }))
	}
	if c.remote != nil {
		log, err := os.ReadFile(c.remote.LogFile(0))
		errs = append(errs, err, f("remote.log", log))
	}
	return errors.Join(errs...)
}

func (c *cluster) eachOwnLog(f func(name string, log []byte) error) error {
	var errs []error
	for i := range brokersMax {
		log, err := os.ReadFile(c.procs.LogFile(i))
		if err == nil {
			errs = append(errs, f(filepath.Base(c.procs.LogFile(i)), log))
		} else if !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
