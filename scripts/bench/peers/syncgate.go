package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// syncGate can delay the syncs of one server. The server runs under a seccomp filter, so the kernel asks the gate
// before each fsync, fdatasync, syncfs and msync. Unlike strace, the filter does not stop the server at its other
// system calls. It needs Linux 5.5 and no privileges.
type syncGate struct {
	self, socket string
	stalledUntil atomic.Pointer[time.Time]
	syncs        atomic.Int64
	stop         context.CancelFunc
	running      sync.WaitGroup
}

// gatedCommand is the first argument with which this program becomes a server behind a gate.
const gatedCommand = "gated"

func newSyncGate(dir string) (*syncGate, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	dir, err = os.MkdirTemp(dir, "")
	if err != nil {
		return nil, err
	}
	g := &syncGate{self: self, socket: filepath.Join(dir, "gate")}
	g.stall(0)
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: g.socket})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	g.stop = cancel
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	g.running.Go(func() {
		for ctx.Err() == nil { // each start of the server sends another descriptor
			for _, fd := range receiveDescriptors(conn) {
				g.running.Go(func() { g.serve(fd) })
			}
		}
	})
	return g, nil
}

// close waits until the server has exited.
func (g *syncGate) close() {
	g.stop()
	g.running.Wait()
}

// wrap makes a command run behind the gate, as the same process.
func (g *syncGate) wrap(argv []string) []string {
	return append([]string{g.self, gatedCommand, g.socket}, argv...)
}

// stall lets no sync begin for a time.
func (g *syncGate) stall(d time.Duration) { g.stalledUntil.Store(new(time.Now().Add(d))) }

func receiveDescriptors(conn *net.UnixConn) []int {
	control := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) == 0 {
		return nil
	}
	fds, _ := unix.ParseUnixRights(&messages[0])
	return fds
}

// serve lets the syncs of one process continue, until the process exits.
func (g *syncGate) serve(fd int) {
	defer unix.Close(fd)
	// From Linux 6.6 on, this switches directly between the server's thread and the gate's.
	_ = unix.IoctlSetInt(fd, unix.SECCOMP_IOCTL_NOTIF_SET_FLAGS, unix.SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP)
	for {
		events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		_, _ = unix.Poll(events, -1) // a signal leaves no events
		if events[0].Revents&unix.POLLHUP != 0 {
			return
		}
		if events[0].Revents&unix.POLLIN != 0 {
			g.answer(uintptr(fd))
		}
	}
}

// answer ignores errors. They mean that a signal has interrupted the sync, which the server then repeats.
func (g *syncGate) answer(fd uintptr) {
	var request struct { // struct seccomp_notif
		id uint64
		_  [72]byte
	}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&request)))
	if errno != 0 {
		return
	}
	g.syncs.Add(1)
	time.Sleep(time.Until(*g.stalledUntil.Load()))
	response := struct { // struct seccomp_notif_resp
		id    uint64
		_     [12]byte
		flags uint32
	}{id: request.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, fd, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&response)))
}

// execIfGated does not return if the program was started by a command from syncGate.wrap.
func execIfGated() {
	if len(os.Args) > 3 && os.Args[1] == gatedCommand {
		fmt.Fprintln(os.Stderr, "starting a server behind a sync gate:", execGated(os.Args[2], os.Args[3:]))
		os.Exit(1)
	}
}

func execGated(socket string, argv []string) error {
	runtime.LockOSThread() // the filter and the attributes belong to the thread that calls Exec
	path, err := exec.LookPath(argv[0])
	err = errors.Join(err, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0),
		unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0))
	if err != nil {
		return err
	}
	filter := syncFilter()
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// Without SPEC_ALLOW, older kernels would slow the whole server with further mitigations.
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("seccomp: %w", errno)
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	err = unix.Sendmsg(fd, []byte{0}, unix.UnixRights(int(listener)), &unix.SockaddrUnix{Name: socket}, 0)
	if err != nil {
		return err
	}
	return unix.Exec(path, argv, os.Environ())
}

func syncFilter() []unix.SockFilter {
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the number of the call
	for _, call := range []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_SYNCFS, unix.SYS_MSYNC} {
		filter = append(filter, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	return append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
}
