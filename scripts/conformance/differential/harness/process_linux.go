package harness

import "syscall"

// ownGroup also ends the process when the test is killed or panics.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
