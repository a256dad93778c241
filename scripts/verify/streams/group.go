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
	d, err := p.awaitStable(ctx, func(d client.GroupDescription) bool { return working(d) == len(p.workers) })
	if err != nil {
		return fmt.Errorf("the workers have not formed a %s group: %w", p.protocol, err)
	}
	p.coordinator = int(d.Coordinator.ID) - 1
	return nil
}

// awaitSurvivors waits until the group has as many members as there are running workers. One worker can produce all
// results before the Java process of a new one has joined. With the classic protocol a new member may have only warm-up
// tasks for minutes, so its assignment is not checked.
func (p *play) awaitSurvivors(ctx context.Context) error {
	running := 0
	for _, w := range p.workers {
		if !w.told.Load() {
			running++
		}
	}
	_, err := p.awaitStable(ctx, func(d client.GroupDescription) bool { return len(d.Members) == running })
	if err != nil {
		return fmt.Errorf("the %d running workers are not the members of the group: %w", running, err)
	}
	return nil
}

// awaitStable waits until the group has the chosen protocol, is stable, and passes a test.
func (p *play) awaitStable(
	ctx context.Context, passes func(client.GroupDescription) bool,
) (client.GroupDescription, error) {
	var last string
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		d, err := p.client.Admin().DescribeGroup(ctx, application)
		if err == nil && d.Type == p.protocol && d.State == "Stable" && passes(d) {
			return d, nil
		}
		if ctx.Err() == nil {
			last = fmt.Sprintf("%+v (%v)", d, err)
		}
	}
	return client.GroupDescription{}, fmt.Errorf("its last description was %s", last)
}

func working(d client.GroupDescription) (members int) {
	for _, m := range d.Members {
		if len(m.Assignment) > 0 {
			members++
		}
	}
	return members
}
