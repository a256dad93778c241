package transport

import (
	"bytes"
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestHandshakeRefusesBannedIncarnationsBothWays(t *testing.T) {
	cluster := func() string { return "c" }
	survivor := &Transport{cfg: Config{Local: "1", ClusterID: cluster, Incarnation: "a",
		Banned: func(peer raft.ServerAddress, incarnation string) bool { return peer == "2" && incarnation == "lost" }}}
	for incarnation, banned := range map[string]bool{"lost": true, "new": false} {
		told := false
		other := &Transport{cfg: Config{Local: "2", ClusterID: cluster, Incarnation: incarnation,
			OnBanned: func(raft.ServerAddress) { told = true }}}
		for _, pair := range [][2]*Transport{{survivor, other}, {other, survivor}} {
			_, err := pair[0].greet(&greeted{acceptor: pair[1]}, pair[1].cfg.Local, purposeCall)
			if errors.Is(err, ErrRefused) != banned || !banned && err != nil {
				t.Errorf("%s: broker %s dials: %v", incarnation, pair[0].cfg.Local, err)
			}
		}
		if told != banned {
			t.Errorf("%s: told of a ban: %v", incarnation, told)
		}
	}
}

// greeted is a connection whose other end answers a hello.
type greeted struct {
	acceptor *Transport
	bytes.Buffer
}

func (a *greeted) Write(b []byte) (int, error) {
	h, err := decodeHello(b[len(magic)+2:])
	a.Buffer.Write(a.acceptor.answerHello(h, nil).encode())
	return len(b), err
}
