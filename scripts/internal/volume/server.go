package volume

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	serverEnv    = "VOLUME_SERVER"
	requestBytes = 256 << 10
)

// The descriptors that the child inherits.
const (
	fuseFD = 3 + iota
	imageFD
	controlFD
	outsideFD
)

// ServeIfChild must come first in main. In the child of a volume, it serves the volume and exits.
func ServeIfChild() {
	if os.Getenv(serverEnv) == "" {
		return
	}
	if err := serve(); err != nil {
		fmt.Fprintln(os.Stderr, "volume:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func serve() error {
	c, _, err := mapControl(controlFD)
	if err != nil {
		return err
	}
	root, forever := &fs.Inode{}, 24*time.Hour
	server, err := fs.Mount(fmt.Sprint("/dev/fd/", fuseFD), root, &fs.Options{
		AttrTimeout: &forever,
		MountOptions: fuse.MountOptions{DisableXAttrs: true, MaxWrite: requestBytes, MaxBackground: 256,
			ExtraCapabilities: fuse.CAP_ASYNC_DIO},
		OnAdd: func(ctx context.Context) {
			root.AddChild("disk", root.NewPersistentInode(ctx, &disk{control: c}, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return err
	}
	server.Wait()
	return nil
}

func mapControl(fd int) (c *control, unmap func() error, err error) {
	page, err := unix.Mmap(fd, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, nil, err
	}
	return (*control)(unsafe.Pointer(&page[0])), func() error { return unix.Munmap(page) }, nil
}

// disk is the file under the loop device.
type disk struct {
	fs.Inode
	control           *control
	operations, bytes bucket
}

// await delays an operation of n bytes, and fails if the power is off by then.
func (d *disk) await(n int) syscall.Errno {
	c, now := d.control, time.Now()
	if c.off.Load() {
		return syscall.EIO
	}
	wait := max(d.operations.take(now, 1, c.iops.Load()), d.bytes.take(now, int64(n), c.bytesPerSecond.Load()))
	time.Sleep(wait + time.Duration(c.latency.Load()))
	if c.off.Load() {
		return syscall.EIO
	}
	c.operations.Add(1)
	return 0
}

func (d *disk) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, imageBytes
	return 0
}

func (d *disk) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO | fuse.FOPEN_PARALLEL_DIRECT_WRITES, 0
}

func (d *disk) Read(_ context.Context, _ fs.FileHandle, dest []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	if errno := d.await(len(dest)); errno != 0 {
		return nil, errno
	}
	d.control.readBytes.Add(int64(len(dest)))
	return fuse.ReadResultFd(imageFD, at, len(dest)), 0
}

func (d *disk) Write(_ context.Context, _ fs.FileHandle, data []byte, at int64) (uint32, syscall.Errno) {
	if errno := d.await(len(data)); errno != 0 {
		return 0, errno
	}
	n, err := unix.Pwrite(imageFD, data, at)
	if err != nil {
		return 0, fs.ToErrno(err)
	}
	d.control.writtenBytes.Add(int64(n))
	return uint32(n), 0
}

// Allocate discards or zeroes a range.
func (d *disk) Allocate(_ context.Context, _ fs.FileHandle, at, n uint64, _ uint32) syscall.Errno {
	if errno := d.await(0); errno != 0 {
		return errno
	}
	return fs.ToErrno(unix.Fallocate(imageFD, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(at), int64(n)))
}

// Statfs gives the loop device the unit of its discards.
func (d *disk) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	out.Bsize = 4096
	return 0
}

// Fsync has nothing to do, because the volume has no cache.
func (d *disk) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }
