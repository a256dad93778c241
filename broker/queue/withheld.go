package queue

import "time"

// withheldPoll is how often a waiting receiver checks whether a mirror has been promoted, or a pause has ended.
const withheldPoll = 250 * time.Millisecond

// withheld reports whether the log is a mirror or a demoted source. Its messages belong to the other cluster's
// consumers, so none is delivered, expired or dead-lettered here. They can be counted and browsed.
func withheld(log Records) bool {
	m, ok := log.(interface{ ReadOnly() bool })
	return ok && m.ReadOnly()
}
