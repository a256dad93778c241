package mqtt

// task is work that has a goroutine only while it runs. conn.mu guards it.
type task struct {
	run             func() error
	running, wanted bool
}

// schedule makes a task run once more. An error or a panic ends the connection. The caller holds mu.
func (c *conn) schedule(t *task) {
	if t.wanted = true; t.running || !c.serving {
		return
	}
	t.running = true
	c.tasks.Go(func() {
		var err error
		if c.server.Panics.Run(c.server.Name, "connection", func() {
			for err == nil && c.claim(t) {
				err = t.run()
			}
		}) != nil {
			err = errInternal
		}
		if err != nil {
			c.Abort(err)
		}
	})
}

func (c *conn) claim(t *task) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.running, t.wanted = t.wanted, false
	return t.running
}
