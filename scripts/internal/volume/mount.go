package volume

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// imageBytes is the size of a volume. Only what is written takes memory.
const imageBytes = 100 << 30

// New mounts an empty volume without limits at dir. The file system is ext4, xfs or btrfs. The volume also uses the
// folder dir.volume.
func New(dir, fileSystem string) (*Volume, error) {
	if outside == nil {
		return nil, errors.New("volumes need a private mount namespace")
	}
	v := &Volume{dir: dir, fileSystem: fileSystem}
	for _, step := range []func() error{v.format, v.startServer, v.Remount} {
		if err := step(); err != nil {
			return nil, errors.Join(fmt.Errorf("volume %s: %w", dir, err), v.Close())
		}
	}
	return v, nil
}

func (v *Volume) path(name string) string { return filepath.Join(v.dir+".volume", name) }

func mount(source, dir, kind, options string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := unix.Mount(source, dir, kind, unix.MS_NOATIME, options); err != nil {
		return fmt.Errorf("mount %s at %s: %w", kind, dir, err)
	}
	return nil
}

func (v *Volume) format() error {
	if err := mount("volume", v.path(""), "tmpfs", "mode=700"); err != nil {
		return err
	}
	v.undo = append(v.undo, func() error { return unix.Unmount(v.path(""), unix.MNT_DETACH) })
	for name, size := range map[string]int64{"image": imageBytes, "control": int64(os.Getpagesize())} {
		if err := os.WriteFile(v.path(name), nil, 0o600); err != nil {
			return err
		}
		if err := os.Truncate(v.path(name), size); err != nil {
			return err
		}
	}
	args := []string{"-q", v.path("image")}
	if v.fileSystem == "ext4" { // or the kernel would initialise it during the run
		args = append(args, "-Elazy_itable_init=0,lazy_journal_init=0")
	}
	return run(exec.Command("mkfs."+v.fileSystem, args...))
}

func (v *Volume) startServer() error {
	var files []*os.File // from fuseFD to controlFD
	for _, path := range []string{"/dev/fuse", v.path("image"), v.path("control")} {
		fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("open %s: %w", path, err)
		}
		f := os.NewFile(uintptr(fd), path)
		defer func() { _ = f.Close() }()
		files = append(files, f)
	}
	c, unmap, err := mapControl(int(files[controlFD-fuseFD].Fd()))
	if err != nil {
		return err
	}
	v.control = c
	v.undo = append(v.undo, unmap)
	options := fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other,max_read=%d", files[0].Fd(),
		requestBytes)
	if err := mount("volume", v.path("fuse"), "fuse", options); err != nil {
		return err
	}
	// A real device does not wait for a processor, so the child has a high priority.
	cmd := exec.Command("nice", "-n", "-10", "nsenter", fmt.Sprint("--mount=/proc/self/fd/", outsideFD),
		fmt.Sprintf("/proc/%d/exe", os.Getpid()))
	cmd.Env = append(os.Environ(), serverEnv+"=1", "GOMAXPROCS=1")
	cmd.ExtraFiles = append(files, outside)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for the parent
	if err := cmd.Start(); err != nil {
		return err
	}
	v.undo = append(v.undo, func() error {
		_ = cmd.Process.Kill()
		_, err := cmd.Process.Wait()
		return err
	})
	return nil
}

// Remount restores the power, and mounts the file system with an empty page cache. No process may use it.
func (v *Volume) Remount() error {
	if v.mounted {
		if err := unix.Unmount(v.dir, 0); err != nil {
			return fmt.Errorf("unmount %s: %w", v.dir, err)
		}
		v.mounted = false
	}
	v.control.off.Store(false)
	loop, err := attachLoop(v.path("fuse/disk"))
	if err != nil {
		return err
	}
	defer func() { _ = loop.Close() }()
	if err := tuneQueue(loop.Name()); err != nil {
		return err
	}
	err = mount(loop.Name(), v.dir, v.fileSystem, "")
	v.mounted = err == nil
	return err
}

// Sync returns when the page cache holds nothing that has yet to be written to the volume.
func (v *Volume) Sync() error { return withFile(v.dir, unix.Syncfs) }

// Trim frees the memory of deleted files.
func (v *Volume) Trim() error { return run(exec.Command("fstrim", v.dir)) }

// Evict removes the synced contents of the volume's files from the page cache.
func (v *Volume) Evict() error { return Evict(v.dir) }

// Evict removes the synced contents of the files under dir from the page cache. It needs neither root nor a volume.
func Evict(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = withFile(path, func(fd int) error { return unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) })
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

func withFile(path string, do func(fd int) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return do(int(f.Fd()))
}

// Close discards the volume and its contents.
func (v *Volume) Close() error {
	var errs []error
	if v.mounted {
		v.Limit(Limits{})
		errs = append(errs, unix.Unmount(v.dir, unix.MNT_DETACH))
	}
	for _, undo := range slices.Backward(v.undo) {
		errs = append(errs, undo())
	}
	return errors.Join(errs...)
}
