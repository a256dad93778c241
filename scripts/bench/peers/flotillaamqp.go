package main

import (
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// flotillaByAMQP is our brokers with the client that drives RabbitMQ.
type flotillaByAMQP struct {
	brokers
	*amqpClient
	ports ports.Lease
}

func newFlotillaByAMQP(binary string, flags []string, profiles bool) (*flotillaByAMQP, error) {
	lease, err := ports.Reserve(servers)
	if err != nil {
		return nil, err
	}
	c, err := procs.NewCluster(procs.Config{Binary: binary, Brokers: servers, Metrics: profiles, Extra: flags,
		Wrap: func(i int, argv []string) []string { return append(argv, "--amqp-addr", lease.Addrs[i]) }})
	return &flotillaByAMQP{brokers{c}, newAMQPClient(lease.Addrs), lease}, err
}

func (f *flotillaByAMQP) boot(ctx context.Context) error { return f.cluster.StartAll(ctx) }

func (f *flotillaByAMQP) leader(ctx context.Context, topic string) (int, error) {
	c, err := client.New(f.cluster.Addrs())
	if err != nil {
		return 0, err
	}
	leader, err := flotillaQueues{&flotilla{client: c}}.leader(ctx, topic)
	return leader, errors.Join(err, c.Close())
}

func (f *flotillaByAMQP) close() error {
	defer f.ports.Release()
	defer f.disconnect()
	return f.cluster.Close()
}
