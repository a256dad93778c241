package benchcmd

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/prometheus/procfs"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// usage is what a process has used since it started.
type usage struct {
	// WriteBytes is what it caused to be written to disk (write_bytes of /proc/PID/io: counted when a page is made
	// dirty, so a page that is written again after an fsync counts again, as it does on the disk).
	WriteBytes int64
	CPUSeconds float64
	// RSSBytes is its resident memory now.
	RSSBytes int64
}

func (u usage) minus(v usage) usage {
	return usage{WriteBytes: u.WriteBytes - v.WriteBytes, CPUSeconds: u.CPUSeconds - v.CPUSeconds, RSSBytes: u.RSSBytes}
}

// procUsage adds up the usage of processes as /proc (procDir) tells it.
func procUsage(procDir string, pids []int) (usage, error) {
	fs, err := procfs.NewFS(procDir)
	if err != nil && len(pids) > 0 {
		return usage{}, err
	}
	var sum usage
	for _, pid := range pids {
		if err := sum.add(fs, pid); err != nil {
			return usage{}, fmt.Errorf("process %d: %w", pid, err)
		}
	}
	return sum, nil
}

func (u *usage) add(fs procfs.FS, pid int) error {
	p, err := fs.Proc(pid)
	if err != nil {
		return err
	}
	io, ioErr := p.IO()
	stat, statErr := p.Stat()
	status, statusErr := p.NewStatus()
	u.WriteBytes += int64(io.WriteBytes)
	u.CPUSeconds += stat.CPUTime()
	u.RSSBytes += int64(status.VmRSS)
	return errors.Join(ioErr, statErr, statusErr)
}

// findBrokers returns the processes that run 'flotilla broker' or 'flotilla dev'.
func findBrokers(procDir string) ([]int, error) {
	fs, err := procfs.NewFS(procDir)
	if err != nil {
		return nil, err
	}
	all, err := fs.AllProcs()
	var pids []int
	for _, p := range all {
		args, _ := p.CmdLine() // empty if the process has ended, or belongs to another user
		if len(args) > 1 && filepath.Base(args[0]) == "flotilla" && cli.Contains([]string{"broker", "dev"}, args[1]) {
			pids = append(pids, p.PID)
		}
	}
	return pids, err
}
