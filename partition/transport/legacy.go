package transport

import (
	"io"

	"github.com/hashicorp/raft"
)

// migratedVersion has the same frames as version 1. A broker that offers it can take part in a cluster that was
// migrated from the first release. The first release also calls its protocol version 1, although its entries and calls
// differ, so a migrated cluster refuses that version.
const migratedVersion = 2

// oldestVersion is the oldest version that this broker accepts now.
func (t *Transport) oldestVersion() uint16 {
	if t.cfg.Migrated != nil && t.cfg.Migrated() {
		return migratedVersion
	}
	return minVersion
}

// NeedsUpgrade greets the peer at the other end of a new connection. It returns true if the peer belongs to the cluster
// and runs a release that cannot work with migrated brokers. The caller sets a deadline and closes the connection.
func NeedsUpgrade(conn io.ReadWriter, cluster string, from, to raft.ServerAddress) (bool, error) {
	// The hello names no cluster, so that a broker without one learns nothing from it.
	h := hello{min: migratedVersion, max: maxVersion, purpose: purposeCall, from: from, to: to}
	if _, err := conn.Write(h.encode()); err != nil {
		return false, err
	}
	body, err := readGreeting(conn)
	if err != nil {
		return false, err
	}
	w, err := decodeWelcome(body)
	return err == nil && w.cluster == cluster && w.version < migratedVersion, err
}
