package jms

// Reserve charges the connection for the memory of something that it opens, such as a link. Only the reader may call
// it. The error has the code LimitExceeded.
func (c *Conn) Reserve(bytes int) error {
	if c.registered == nil {
		return errNotOpen
	}
	return c.registered.Reserve(bytes)
}

// Unreserve undoes Reserve. Close undoes all.
func (c *Conn) Unreserve(bytes int) { c.registered.Unreserve(bytes) }
