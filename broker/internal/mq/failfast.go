package mq

import "time"

// FullDiskWait is how long a message of a FailFastPublisher waits before a full disk fails it. Meanwhile the leadership
// can move to a replica that has space.
const FullDiskWait = 2 * time.Second

// FailFastPublisher is a Publisher whose protocol cannot tell a client that it is blocked.
type FailFastPublisher interface {
	Publisher
	// FailsFast reports whether a full disk fails the message with the refusal Full. Otherwise it waits for space.
	FailsFast() bool
}

// FailsFast reports whether a full disk fails the messages of a publisher, which may be nil.
func FailsFast(p Publisher) bool {
	f, ok := p.(FailFastPublisher)
	return ok && f.FailsFast()
}
