package conformance

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// joiner starts a member of a group that uses the newer consumer protocol (KIP-848).
type joiner func(t *testing.T, c *cluster, group, topic string, show *readings) member

func (p *program) joinNewer(t *testing.T, c *cluster, group, topic string, show *readings) member {
	t.Helper()
	return start(t, showTo(show), p.argv, "consume", strings.Join(c.seeds(), ","), group, topic, "consumer")
}

func (franz) joinNewer(t *testing.T, c *cluster, group, topic string, show *readings) member {
	t.Helper()
	return franzMember(t, c, group, topic, show, kgo.ServerSideBalancer())
}

// TestNewerProtocol: a group changes from the classic protocol to the newer one, member by member, loses its
// coordinator, and changes back, while records keep coming. None is missed.
func TestNewerProtocol(t *testing.T) {
	c := startCluster(t)
	clients := map[string]struct {
		client
		newer joiner
	}{"franz-go": {franz{}, franz{}.joinNewer}}
	for _, i := range []installed{confluent(), java()} {
		if why := i.reason(); why != "" {
			note("no newer protocol with %s: %s", i.name, why)
			continue
		}
		clients[i.name] = struct {
			client
			newer joiner
		}{i.client, i.client.(*program).joinNewer}
	}
	for name, cl := range clients {
		ok := t.Run(name, func(t *testing.T) {
			group := "newer-" + name
			c.createTopic(t, group, 6)
			show := &readings{}
			sent := 0
			more := func(what string) {
				t.Helper()
				send(t, c, franz{}, group, "none", sent, sent+300)
				sent += 300
				eventually(t, "all is read "+what, func() error { return show.complete(0, sent) })
			}
			stop := func(m member) {
				t.Helper()
				if err := m.stop(); err != nil {
					t.Error(err)
				}
			}
			old := []member{cl.join(t, c, group, group, show), cl.join(t, c, group, group, show)}
			awaitMembers(t, c, group, 3, 3)
			more("in the classic protocol")
			newer := []member{cl.newer(t, c, group, group, show)}
			awaitMembers(t, c, group, 2, 2, 2)
			more("by members of both protocols")
			stop(old[0])
			newer = append(newer, cl.newer(t, c, group, group, show))
			awaitMembers(t, c, group, 2, 2, 2)
			stop(old[1])
			awaitMembers(t, c, group, 3, 3)
			more("in the newer protocol")
			victim := c.groupCoordinator(t, group)
			c.kill(victim)
			more("after the coordinator's end")
			if err := c.procs.Start(testContext(t), int(victim)-1); err != nil {
				t.Fatal(err)
			}
			last := cl.join(t, c, group, group, show)
			awaitMembers(t, c, group, 2, 2, 2)
			stop(newer[0])
			stop(newer[1])
			awaitMembers(t, c, group, 6)
			more("in the classic protocol again")
			stop(last)
			awaitMembers(t, c, group)
		})
		note("a group of %s changes to the newer protocol and back: %s", name,
			map[bool]string{true: "ok", false: "FAILED"}[ok])
	}
}

// groupCoordinator is the broker that coordinates a group.
func (c *cluster) groupCoordinator(t testing.TB, group string) (broker int32) {
	t.Helper()
	eventually(t, group+" has a coordinator", func() error {
		var found kadm.FindCoordinatorResponses = c.adm.FindGroupCoordinators(testContext(t), group)
		broker = found[group].NodeID
		return found.Error()
	})
	return broker
}
