// Package disksched gives background work the share of a disk that does not delay commits.
//
// A disk serves requests roughly in order. One consumer that replays twenty partitions keeps megabytes of reads in the
// disk's queue, and every commit waits behind them. The scheduler keeps that queue in the broker instead.
//
// Seastar's I/O scheduler and CockroachDB's admission control do that with a token bucket, whose rate comes from a
// benchmark or from the operator. Here work runs freely until commits show that it delays them, and the rate then
// follows their latency (control.go), so nothing is configured.
//
// Work pays after its I/O, by waiting before it goes on. A read is charged the bytes that the kernel has requested from
// the disk for it. Those include the kernel's read-ahead, which a bound on the reads in flight would miss. Such a bound
// only keeps the disk's queue short until a throttle begins (depth.go).
//
// Invariants:
//
//  1. A commit never waits for the scheduler, nor does a read that causes no I/O.
//  2. Nothing is held during I/O, so a read that hangs stops no other.
//  3. Without recent commits, nothing waits. A throttle expires within throttleLasts, unless late commits renew it.
//  4. The rate is at least rateMin, the classes that wait share it equally, and no wait exceeds waitMax.
//  5. There is no goroutine, and a timer runs only while work waits.
package disksched
