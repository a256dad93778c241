package conformance

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestShareGroup: three members of a share group (KIP-932), two of which acknowledge each record. One of them is
// killed, then a broker, which comes back, while records keep coming. None is missed, and all are settled in the end.
func TestShareGroup(t *testing.T) {
	for _, i := range []installed{java(), confluent()} {
		t.Run(i.name, func(t *testing.T) { shareGroup(t, i) })
	}
}

func shareGroup(t *testing.T, i installed) {
	if why := i.reason(); why != "" {
		note("no share groups with %s: %s", i.name, why)
		return
	}
	c := startCluster(t)
	const group = "shared"
	c.createTopic(t, group, 3)
	earliest, lock := "earliest", "5000"
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: &earliest}, {Name: "share.record.lock.duration.ms", Value: &lock},
		}}}
	if altered, err := alter.RequestWith(testContext(t), c.client(t)); err != nil || altered.Resources[0].ErrorCode != 0 {
		t.Fatal(err, altered)
	}
	argv, show := i.client.(*program).argv, &readings{}
	member := func(mode string) *running {
		return start(t, showTo(show), argv, "share", strings.Join(c.seeds(), ","), group, group, mode)
	}
	sent := 0
	more := func(what string) {
		t.Helper()
		send(t, c, franz{}, group, "none", sent, sent+300)
		sent += 300
		eventually(t, "all is done "+what, func() error { return show.complete(0, sent) })
	}
	members := []*running{member("explicit"), member("explicit"), member("implicit")}
	more("by three members")
	if err := members[0].cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	more("after the end of a member")
	victim := c.groupCoordinator(t, group)
	c.kill(victim)
	more("after the end of a broker")
	if err := c.procs.Start(testContext(t), int(victim)-1); err != nil {
		t.Fatal(err)
	}
	more("after its return")
	eventually(t, "all is settled", func() error {
		req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
		resp, err := req.RequestWith(testContext(t), c.client(t))
		if err != nil {
			return err
		}
		left, partitions := int64(0), 0
		for _, topic := range resp.Groups[0].Topics {
			for _, p := range topic.Partitions {
				left += p.Lag
				partitions++
			}
		}
		if left != 0 || partitions != 3 {
			return fmt.Errorf("%d records are left in %d partitions", left, partitions)
		}
		return nil
	})
	for _, m := range members[1:] {
		if err := m.stop(); err != nil {
			t.Error(err)
		}
	}
	rs, err := show.all()
	note("a share group of %s loses a member and a broker: %v, %d records, %d shown twice", i.name,
		map[bool]string{true: "ok", false: "FAILED"}[!t.Failed()], sent, len(rs)-sent)
	if err != nil {
		t.Error(err)
	}
}
