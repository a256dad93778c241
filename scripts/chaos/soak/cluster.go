package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/internal/netns"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	replicas   = 3
	brokersMax = replicas + 1
)

// cluster is three or four broker processes. Brokers are named by index; the ID of broker i is i+1.
// Only the operator starts and stops brokers and reads members.
type cluster struct {
	credentials
	binary      string
	release     string         // the binary of -from
	restoreFrom string         // the backup from which the brokers start, if any
	other       *cluster       // of a trial with two clusters; they share the credentials and the object store
	enduring    bool           // this is the endurance run
	ordinary    bool           // this is the ordinary run
	short       bool           // this is its short form
	trial       *trial         // nil unless this is a trial of the sweep
	spent       procs.Usage    // the CPU time and the reads of a trial's brokers that have ended
	volumes     []emulatedDisk // empty unless the trial asks for them
	memoryLimit int64          // of the brokers that the ordinary run starts next
	outages     outages        // of the ordinary run
	net         *netns.Network // nil unless the run makes links fail
	cgroups     cgroups        // empty unless this is the noisy run
	round       atomic.Int64   // advances when the clients of roam are to connect anew
	recalls     atomic.Int64   // advances when only those that are not at their home broker are to do so
	procs       *procs.Cluster
	remote      *procs.Cluster // the other end of the mirrors; nil without that workload
	client      *client.Client // of the super user
	admin       *client.Admin
	sqs, pubsub *procs.Balancer
	amqp, web   *procs.Balancer
	registry    *procs.Balancer
	kinesis     *procs.Balancer
	iceberg     *procs.Balancer
	openwire    *procs.Balancer
	pulsar      *procs.Balancer
	pulsarAdmin *procs.Balancer
	mqtt, stomp *procs.Balancer
	fail        func(error) // ends the run
	members     []int
	healthAddrs []string
	objectDir   string
	addrs       map[string][]string // of each broker, by the NAME in --NAME-addr
	undisturbed atomic.Bool         // no client error is expected

	// firstViolation fails an endurance, noisy or ordinary run at its end, so that the measurements are completed.
	firstViolation atomic.Pointer[error]

	ports    ports.Lease
	stops    [brokersMax]atomic.Int64 // how often the operator has ended each broker
	watchers sync.WaitGroup
}

func newCluster(o options, fail func(error)) (_ *cluster, err error) {
	c := &cluster{binary: o.binary, release: o.from, enduring: o.endurance, ordinary: o.ordinary, short: o.short,
		fail: fail, members: []int{0, 1, 2}, memoryLimit: ordinaryMemoryLimit}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.close())
		}
	}()
	if err := c.issueCertificates(c.binary); err != nil {
		return nil, err
	}
	if o.trial {
		c.trial, err = parseTrial(o.values, o.seed)
		if err != nil {
			return nil, err
		}
	}
	if c.unsecured() { // it accepts any password
		c.password, c.secretKey = "unused", "unused"
	}
	if c.objectDir, err = os.MkdirTemp("", "flotilla-soak-objects-"); err != nil {
		return nil, err
	}
	return c, c.layOut(o)
}

// layOut gives the brokers their addresses, directories and command lines, and creates the balancers and the client.
func (c *cluster) layOut(o options) (err error) {
	limited := o.noisy
	if c.ports, err = ports.Reserve(14 * brokersMax); err != nil {
		return err
	}
	if limited {
		c.cgroups = newCgroups(o.cgroup)
	}
	listeners := c.ports.Addrs
	var hosts func(int) procs.Addresses
	if netns.Entered() {
		c.net, err = netns.New(brokersMax)
		if err != nil {
			return err
		}
		listeners, hosts = isolatedListeners(len(listeners)), c.isolatedHosts
	}
	sqs, pubsub := listeners[:brokersMax], listeners[brokersMax:2*brokersMax]
	c.healthAddrs = listeners[2*brokersMax : 3*brokersMax]
	amqp, web := listeners[3*brokersMax:4*brokersMax], listeners[4*brokersMax:5*brokersMax]
	if c.web, err = procs.NewBalancer(web); err != nil {
		return err
	}
	registry, mqtt := listeners[5*brokersMax:6*brokersMax], listeners[6*brokersMax:7*brokersMax]
	if c.mqtt, err = procs.NewBalancer(mqtt); err != nil {
		return err
	}
	openwire := listeners[8*brokersMax : 9*brokersMax]
	if c.openwire, err = procs.NewBalancer(openwire); err != nil {
		return err
	}
	pulsar, pulsarAdmin := listeners[10*brokersMax:11*brokersMax], listeners[11*brokersMax:12*brokersMax]
	if c.pulsar, err = procs.NewBalancer(pulsar); err != nil {
		return err
	}
	if c.pulsarAdmin, err = procs.NewBalancer(pulsarAdmin); err != nil {
		return err
	}
	kinesis := listeners[9*brokersMax : 10*brokersMax]
	if c.kinesis, err = procs.NewBalancer(kinesis); err != nil {
		return err
	}
	iceberg := listeners[13*brokersMax:]
	c.iceberg, err = procs.NewBalancer(iceberg)
	if err != nil {
		return err
	}
	stomp := listeners[7*brokersMax : 8*brokersMax]
	if c.stomp, err = procs.NewBalancer(stomp); err != nil {
		return err
	}
	if c.registry, err = procs.NewBalancer(registry); err != nil {
		return err
	}
	if c.amqp, err = procs.NewBalancer(amqp); err != nil {
		return err
	}
	if c.sqs, err = procs.NewBalancer(sqs); err != nil {
		return err
	}
	if c.pubsub, err = procs.NewBalancer(pubsub); err != nil {
		return err
	}
	c.addrs = map[string][]string{"sqs": sqs, "pubsub": pubsub, "amqp": amqp, "http": web, "registry": registry,
		"mqtt": mqtt, "stomp": stomp, "openwire": openwire, "pulsar": pulsar, "pulsar-http": pulsarAdmin,
		"kinesis": kinesis, "health": c.healthAddrs, "iceberg": iceberg,
		"rabbitmq-http": listeners[12*brokersMax : 13*brokersMax]}
	c.procs, err = procs.NewCluster(procs.Config{
		Binary: c.binary, Brokers: brokersMax, Expect: replicas, Kafka: true,
		Metrics: limited || c.enduring || c.ordinary, Hosts: hosts, Extra: c.brokerFlags(),
		Wrap: func(i int, argv []string) []string {
			for name, addrs := range c.addrs {
				argv = append(argv, "--"+name+"-addr", addrs[i])
			}
			if limited {
				argv = c.cgroups.wrap(i, append(argv, fmt.Sprint("--memory-limit=", noisyMemoryLimit)))
			}
			if c.trial != nil {
				argv = c.trialCommand(i, argv)
			} else if c.ordinary {
				argv = append(argv, fmt.Sprint("--memory-limit=", c.memoryLimit))
			}
			if c.enduring {
				argv = enduranceCommand(argv)
			}
			if o.sick {
				argv = c.isolatedCommand(i, argv)
			} else if c.net != nil {
				argv = c.net.Wrap(i, argv)
			}
			if c.unsecured() {
				return append(argv, "--insecure", "--rack", rackOf(i))
			}
			return append(argv, "--tls-dir", c.tlsDir("broker", i+1), "--rack", rackOf(i))
		},
	})
	if err != nil {
		return err
	}
	var login []client.Option
	if !c.unsecured() {
		login = append(login, client.WithTLSDir(c.tlsDir("client", "admin")))
	}
	c.client, err = client.New(c.procs.Addrs(), login...)
	if err != nil {
		return err
	}
	c.admin = c.client.Admin()
	if c.trial != nil && c.trial.volume {
		err = c.mountVolumes()
	}
	return err
}

// unsecured reports whether the cluster has neither TLS nor logins.
func (c *cluster) unsecured() bool { return c.trial != nil && !c.trial.tls }

// scheme returns the URL scheme for a protocol such as http.
func (c *cluster) scheme(protocol string) string {
	if c.unsecured() {
		return protocol + "://"
	}
	return protocol + "s://"
}

func (c *cluster) brokerFlags() []string {
	if c.ordinary {
		return []string{"--shutdown-timeout=2m"}
	}
	return []string{"--offsets-partitions=3", "--compare-every=10s", "--scrub-every=20s", "--preferred-after=5s",
		"--auto-create-topics=false", "--shutdown-timeout=2m", "--object-store=file://" + c.objectDir}
}

func (c *cluster) balancers() []*procs.Balancer {
	return []*procs.Balancer{c.sqs, c.pubsub, c.amqp, c.web, c.registry, c.mqtt, c.stomp, c.openwire,
		c.kinesis, c.pulsar, c.pulsarAdmin, c.iceberg}
}

// timed reports whether the run measures how long clients wait.
func (c *cluster) timed() bool { return c.ordinary || c.net != nil }

func (c *cluster) close() (err error) {
	if c.other != nil {
		err = c.other.closeBrokers()
	}
	return errors.Join(err, c.closeBrokers(), os.RemoveAll(c.certDir), os.RemoveAll(c.objectDir))
}

// closeBrokers undoes layOut.
func (c *cluster) closeBrokers() (err error) {
	if c.client != nil {
		err = c.client.Close()
	}
	if c.remote != nil {
		err = errors.Join(err, c.remote.Close())
	}
	if c.procs != nil {
		for i := range brokersMax {
			c.kill(i)
		}
		c.watchers.Wait()
		for _, v := range c.volumes {
			err = errors.Join(err, v.Close())
		}
		err = errors.Join(err, c.procs.Close())
	}
	for _, b := range c.balancers() {
		if b != nil {
			b.Close()
		}
	}
	if c.net != nil {
		c.net.Close()
	}
	c.ports.Release()
	return errors.Join(err, c.cgroups.remove())
}

// bootstrap starts the cluster. It shortens sessions and locks so that clients recover from a step within seconds.
// The ordinary run keeps the defaults.
func (c *cluster) bootstrap(ctx context.Context) error {
	if err := c.start(ctx, c.members...); err != nil {
		return err
	}
	if c.unsecured() {
		return nil
	}
	if c.ordinary {
		return c.createAppUser(ctx)
	}
	err := eventually(ctx, func(ctx context.Context) error {
		return c.admin.AlterBrokerSettings(ctx, -1, map[string]string{
			"log.segment.bytes":                    "262144",
			"group.consumer.session.timeout.ms":    "6000",
			"group.consumer.heartbeat.interval.ms": "1000",
			"group.share.record.lock.duration.ms":  "5000",
			"group.share.auto.offset.reset":        "earliest",
			"group.share.delivery.count.limit":     "100",
		}, nil)
	})
	if err != nil {
		return err
	}
	return c.createAppUser(ctx)
}

// start starts brokers and waits until they are ready. A later exit that the operator did not cause fails the run.
func (c *cluster) start(ctx context.Context, brokers ...int) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := c.procs.StartSome(ctx, brokers); err != nil {
		return err
	}
	for _, i := range brokers {
		ended, stops := c.procs.Ended(i), c.stops[i].Load()
		c.watchers.Go(func() {
			if <-ended; c.stops[i].Load() == stops {
				c.fail(fmt.Errorf("broker %d exited unexpectedly; its log ends with:\n%s", i+1, c.procs.LogTail(i)))
			}
		})
	}
	return nil
}

func (c *cluster) kill(brokers ...int) {
	for _, i := range brokers {
		c.stops[i].Add(1)
		c.keepUsage(i)
		c.procs.Kill(i)
	}
}

func (c *cluster) stop(brokers ...int) error {
	for _, i := range brokers {
		c.stops[i].Add(1)
		c.keepUsage(i)
	}
	return c.procs.StopSome(brokers, patience)
}

func (c *cluster) restart(ctx context.Context, brokers ...int) error {
	if err := c.stop(brokers...); err != nil {
		return err
	}
	return c.start(ctx, brokers...)
}

// ready returns nil if /readyz of broker i passes.
func (c *cluster) ready(ctx context.Context, i int) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.healthAddrs[i]+"/readyz", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("broker %d: %s", i+1, body)
	}
	return err
}

// healthy returns nil if the cluster has no problem and can lose any one disk.
func (c *cluster) healthy(ctx context.Context) error {
	status, err := c.admin.Status(ctx)
	if err != nil {
		return err
	}
	if len(status.Problems) > 0 {
		return fmt.Errorf("the cluster reports %d problems, such as %s", len(status.Problems), status.Problems[0])
	}
	var alive, voters int
	for _, b := range status.Brokers {
		if b.State == client.BrokerAlive && slices.Contains(c.members, int(b.ID-1)) {
			alive++
			if b.MetadataVoter {
				voters++
			}
		}
	}
	if alive < len(c.members) || len(status.Brokers) > alive || voters < replicas {
		return fmt.Errorf("want %d live brokers and %d metadata voters: %+v", len(c.members), replicas, status.Brokers)
	}
	return nil
}

func (c *cluster) createTopic(ctx context.Context, name string, partitions int32, settings map[string]string) error {
	return eventually(ctx, func(ctx context.Context) error {
		_, err := c.admin.CreateTopic(ctx,
			client.TopicSpec{Name: name, Partitions: partitions, ReplicationFactor: replicas, Settings: settings})
		if errors.Is(err, client.CodeTopicAlreadyExists) { // an earlier attempt succeeded
			return nil
		}
		return err
	})
}

func (c *cluster) offset(ctx context.Context, topic string, partition int32, at client.Position) (int64, error) {
	tp := client.TopicPartition{Topic: topic, Partition: partition}
	result := c.admin.ListOffsets(ctx, map[client.TopicPartition]client.Position{tp: at})[tp]
	return result.Offset, result.Err
}
