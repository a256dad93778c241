package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/client"
)

// application is the application ID in Delays.java, and so the name of its group.
const application = "delays"

// configureGroup sets what the workers would choose themselves with the classic protocol: a short session, so that
// another worker takes over soon, and a standby task that has the state then.
func (p *play) configureGroup(ctx context.Context) error {
	k, err := kgo.NewClient(kgo.SeedBrokers(p.cluster.KafkaAddrs()...))
	if err != nil {
		return err
	}
	defer k.Close()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: application,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "streams.session.timeout.ms", Value: new("6000")},
			{Name: "streams.num.standby.replicas", Value: new("1")},
		}}}
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

// awaitGroup waits until both workers have their tasks in a group of the chosen protocol, and notes its coordinator.
func (p *play) awaitGroup(ctx context.Context) error {
	for tick := time.Tick(100 * time.Millisecond); ; {
		d, err := p.client.Admin().DescribeGroup(ctx, application)
		if err == nil && d.Type == p.protocol && d.State == "Stable" && working(d) == len(p.workers) {
			p.coordinator = int(d.Coordinator.ID) - 1
			return nil
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return fmt.Errorf("the workers have not formed a %s group: %+v (%v)", p.protocol, d, err)
		}
	}
}

func working(d client.GroupDescription) (members int) {
	for _, m := range d.Members {
		if len(m.Assignment) > 0 {
			members++
		}
	}
	return members
}
