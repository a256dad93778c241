package main

import (
	"io"
	"os/exec"
	"syscall"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

// processes are the servers of a system that procs does not know.
type processes struct {
	log   io.Writer
	cmds  [servers + 1]*exec.Cmd
	ended [servers + 1]chan struct{}
	ports ports.Lease
}

// reserve returns n addresses on loopback for the servers.
func (p *processes) reserve(n int) (_ []string, err error) {
	p.ports, err = ports.Reserve(n)
	return p.ports.Addrs, err
}

// launch starts server i, unless it runs.
func (p *processes) launch(i int, argv ...string) error {
	if p.cmds[i] != nil {
		return nil
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = p.log, p.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	p.cmds[i], p.ended[i] = cmd, ended
	go func() {
		_ = cmd.Wait()
		close(ended)
	}()
	return nil
}

// kill ends server i with SIGKILL and waits until it is gone.
func (p *processes) kill(i int) {
	if p.cmds[i] == nil {
		return
	}
	_ = p.cmds[i].Process.Kill()
	<-p.ended[i]
	p.cmds[i] = nil
}

func (p *processes) killAll() {
	for i := range p.cmds {
		p.kill(i)
	}
}

func (p *processes) pids() []int {
	var pids []int
	for _, c := range p.cmds {
		if c != nil {
			pids = append(pids, c.Process.Pid)
		}
	}
	return pids
}
