package volume

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// attachLoop puts a free loop device over a file. The kernel releases the device once it is closed and unmounted.
func attachLoop(path string) (*os.File, error) {
	backing, err := unix.Open(path, unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	defer func() { _ = unix.Close(backing) }()
	devices, err := os.Open("/dev/loop-control")
	if err != nil {
		return nil, err
	}
	defer func() { _ = devices.Close() }()
	config := unix.LoopConfig{Fd: uint32(backing)}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO
	for range 100 {
		n, err := unix.IoctlRetInt(int(devices.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a free loop device: %w", err)
		}
		loop, err := os.OpenFile(fmt.Sprint("/dev/loop", n), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(loop.Fd()), &config)
		if err == nil {
			return loop, nil
		}
		_ = loop.Close()
		if !errors.Is(err, unix.EBUSY) {
			return nil, fmt.Errorf("configure %s: %w", loop.Name(), err)
		}
	}
	return nil, errors.New("other programs took every free loop device first")
}

// tuneQueue gives a loop device the request queue of a cloud volume.
func tuneQueue(device string) error {
	for _, s := range [][2]string{{"scheduler", "none"}, {"nr_requests", "64"}, {"rotational", "0"},
		{"max_sectors_kb", strconv.Itoa(requestBytes >> 10)}, {"read_ahead_kb", "128"}} {
		path := filepath.Join("/sys/block", filepath.Base(device), "queue", s[0])
		if err := os.WriteFile(path, []byte(s[1]), 0); err != nil {
			return err
		}
	}
	return nil
}
