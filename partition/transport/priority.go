package transport

// Under load, megabytes of records wait in the send queue and the socket buffers of a data connection. An entry can
// overtake them only on another connection.

// livePurpose is the purpose of the connection that carries the group's appends to a follower that keeps up. It may
// change between two requests: a pipeline stays on its connection, and raft sends nothing beside a pipeline.
func (g *Group) livePurpose() purpose {
	allowed := g.t.cfg.MayPrioritize
	if g.opts.Priority && allowed != nil && allowed() {
		return purposePriority
	}
	return purposeData
}

// live reports whether a connection carries appends to followers that keep up.
func (p purpose) live() bool { return p.data() || p == purposePriority }

// receiveWindow bounds the requests that raft has not answered. Groups with priority share a further quarter of
// MaxQueuedBytes, so that they are not refused because of the others.
func (g *Group) receiveWindow() *window {
	if g.opts.Priority {
		return &g.t.reserved
	}
	return &g.t.queued
}
