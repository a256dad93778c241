// Package volume emulates cloud volumes: block devices with limited operations and bandwidth, whose power can be cut.
// It needs Linux, root, FUSE, loop devices and the mkfs program of the file system.
//
// A volume is a loop device over a file that a child process serves by FUSE from a sparse image in memory. So the file
// system and the page cache are the kernel's own. Requests are served in order, 64 at a time and up to 256 KiB each.
// A completed write is durable, and no request is torn.
//
// No mount, device or image outlives the program, even if it is killed:
//
//  1. All mounts are in a private namespace, which ends with its last process.
//  2. The kernel releases a loop device when its file system is unmounted.
//  3. The child ends when nothing uses its file. It runs outside the namespace, because the last process in there
//     unmounts the file system, and the child has to serve that.
//
// The package is a module of its own, so that the main module does not depend on FUSE.
package volume

import (
	"sync/atomic"
	"time"
)

// Limits describe the speed of a volume. A zero field sets no limit.
type Limits struct {
	IOPS           int64
	BytesPerSecond int64         // of reads and writes together
	Latency        time.Duration // the least time of an operation
}

// GP3 is the baseline of the general-purpose volume of AWS.
var GP3 = Limits{IOPS: 3000, BytesPerSecond: 125 << 20, Latency: time.Millisecond}

// Counts are what a volume has served. Flushes cost nothing and are not counted.
type Counts struct{ Operations, ReadBytes, WrittenBytes int64 }

// TimeFor returns how long the limits on operations and bandwidth make some work take.
func (l Limits) TimeFor(c Counts) time.Duration {
	at := func(n, perSecond int64) time.Duration {
		if perSecond == 0 {
			return 0
		}
		return time.Duration(float64(n) / float64(perSecond) * float64(time.Second))
	}
	return max(at(c.Operations, l.IOPS), at(c.ReadBytes+c.WrittenBytes, l.BytesPerSecond))
}

// control is the memory that the program shares with the child.
type control struct {
	off                                 atomic.Bool
	iops, bytesPerSecond, latency       atomic.Int64
	operations, readBytes, writtenBytes atomic.Int64
}

// Volume is a block device with a file system. Limit, Cut and Counts may be called from any goroutine until Close.
type Volume struct {
	dir, fileSystem string
	control         *control
	mounted         bool
	undo            []func() error // Close calls these in reverse order
}

// Dir returns the mount point.
func (v *Volume) Dir() string { return v.dir }

// Limit sets the speed of further operations.
func (v *Volume) Limit(l Limits) {
	v.control.iops.Store(l.IOPS)
	v.control.bytesPerSecond.Store(l.BytesPerSecond)
	v.control.latency.Store(int64(l.Latency))
}

// Cut cuts the power: every operation that has not completed fails, until Remount.
func (v *Volume) Cut() { v.control.off.Store(true) }

// Counts returns the totals since New.
func (v *Volume) Counts() Counts {
	return Counts{v.control.operations.Load(), v.control.readBytes.Load(), v.control.writtenBytes.Load()}
}
