package e2e

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/stable"
)

// TestDamagedVotes: terms, votes and markers are on the disk twice. A broker on whose disk one copy of each has rotted
// goes on as if nothing had happened; one that has lost both does not start.
func TestDamagedVotes(t *testing.T) {
	t.Parallel()
	c := damageCluster(t, 2, time.Hour)
	const victim = api.BrokerID(2)
	name := func() string {
		st, _ := c.Broker(victim).LocalReplica(api.TopicPartition{Topic: "t"})
		return string(st.LocalID)
	}
	before := name()
	c.Stop(victim)
	path := filepath.Join(c.Node(victim).Dir, "votes.log")
	damage := func(step int) {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		magic, n := []byte("flvotes\x01"), 0
		for at := bytes.Index(b, magic); at >= 0; n++ {
			if n%step == 0 {
				clear(b[at+8 : at+12]) // its CRC
			}
			next := bytes.Index(b[at+1:], magic)
			if next < 0 {
				break
			}
			at += 1 + next
		}
		if n == 0 {
			t.Fatal("there are no votes")
		}
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	damage(2)
	c.Restart(victim)
	if after := name(); after != before {
		t.Errorf("the replica is %s now, was %s", after, before)
	}
	for i := range int32(2) {
		checkRecords(t, c, i, "votes")
	}
	c.Stop(victim)
	damage(1)
	if err := c.TryRestart(victim); !errors.Is(err, stable.ErrDamaged) {
		t.Errorf("a broker starts without its votes: %v", err)
	}
}
