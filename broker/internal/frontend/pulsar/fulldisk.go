package pulsar

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// stop stops the producer from its own goroutine. If the cause is a full disk, the oldest send first gets
// PersistenceError, as in Pulsar. Clients answer that by closing the connection, with all its consumers. So a limit on
// the backlog, which only consumers can relieve, just closes the producer.
func (w *pipeline) stop(err error) {
	defer w.producer.stop(err)
	if api.CodeOf(err) != api.CodeStorageFull || len(w.queue) == 0 || w.ctx.Err() != nil {
		return
	}
	if full := w.checkDisk(); full != nil {
		w.conn.send(&wire.SendError{ProducerID: w.id, Sequence: w.queue[0].send.Sequence, Code: wire.PersistenceError,
			Message: err.Error()})
	}
}

// checkReconnection refuses a producer that reconnects while the disk is full. The C++ client and those built on it
// restart the send timeout with each reconnection that succeeds, so their send would never end.
func (p *producer) checkReconnection() error {
	if p.epoch == 0 {
		return nil
	}
	return p.checkDisk()
}

// checkDisk uses the partition's stored name, because the name that a tenant's user knows lacks the tenant's prefix.
func (p *producer) checkDisk() error { return p.conn.server.host.CheckDisk(p.topic.history.tp) }
