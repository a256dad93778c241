package metadata

// incarnationMax keeps incarnations exact in JSON clients. Only a faulty mirror source can exceed it.
const incarnationMax = 1 << 52

// CopyIncarnation makes the topic a copy that has the offsets of another topic, and so keeps that topic's incarnation.
// A value other than 0 needs feature.TopicIdentity.
func (c *CreateTopic) CopyIncarnation(incarnation int64) {
	c.CreatedMs, c.Incarnation = 0, min(max(incarnation, 0), incarnationMax)
}

// takeIncarnation returns the incarnation of a topic that is being created. The counter orders the topics of one
// cluster whatever its clocks do. The time also orders them after the topics that a restore or a failover has lost.
func (ch *change) takeIncarnation(c *CreateTopic) int64 {
	incarnation := c.Incarnation
	if c.CreatedMs > 0 {
		incarnation = max(c.CreatedMs, ch.s.LastIncarnation+1)
	}
	ch.s.LastIncarnation = max(ch.s.LastIncarnation, incarnation)
	return incarnation
}
