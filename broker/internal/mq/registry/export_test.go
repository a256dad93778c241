package registry

// GoneTimeout is how long the lease of an unreachable broker lasts without a poll.
const GoneTimeout = goneTimeout

// StartFollowing is Start without the handlers of peer calls, which the test's broker has registered already.
func (f *Follower) StartFollowing() { f.wg.Go(f.run) }
