package brokertest

import "github.com/flotilla-log/flotilla/broker/api"

// Freeze discards all that a broker sends to its peers or receives from them, until Heal. Unlike with Isolate, the
// connections stay open, so a peer learns of the fault only from the silence. Clients and gossip still reach the
// broker.
func (c *Cluster) Freeze(id api.BrokerID) { c.Node(id).conns.frozen.Store(true) }

func (t *trackedConn) Read(p []byte) (int, error) {
	for {
		n, err := t.Conn.Read(p)
		if !t.set.frozen.Load() {
			return n, err
		}
		if err != nil {
			return 0, err
		}
	}
}

func (t *trackedConn) Write(p []byte) (int, error) {
	if t.set.frozen.Load() {
		return len(p), nil
	}
	return t.Conn.Write(p)
}
