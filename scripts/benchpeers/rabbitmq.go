package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// rabbitMQ is three nodes of an unmodified RabbitMQ, with quorum queues of three replicas. Queue i of several is
// declared at node i, so that its leader begins there, and its clients connect to that node.
type rabbitMQ struct {
	scripts, dir string // where rabbitmq-server is
	processes
	names       *exec.Cmd // epmd, by which the nodes find one another
	env         [servers][]string
	clients     []string // host:port
	mu          sync.Mutex
	connections map[connectionKey]*amqp.Connection
	one         *amqp.Channel // for publish
}

// connectionKey: the senders share a connection to each node, and so do every hundred workers.
type connectionKey struct{ node, group int }

var errNoRabbitMQ = errors.New(
	"there is no rabbitmq-server: Debian and Ubuntu have a package of that name; -rabbitmq says where its scripts are")

func newRabbitMQ(scripts, dir string, log io.Writer) (*rabbitMQ, error) {
	r := &rabbitMQ{scripts: scripts, dir: dir, processes: processes{log: log},
		connections: map[connectionKey]*amqp.Connection{}}
	if _, err := os.Stat(filepath.Join(scripts, "rabbitmq-server")); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoRabbitMQ, err)
	}
	ports, err := r.reserve(2*servers + 1)
	if err != nil {
		return nil, err
	}
	r.clients = ports[:servers]
	conf := "cluster_formation.peer_discovery_backend = classic_config\n"
	for i := range servers {
		conf += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = %s\n", i+1, nodeName(i))
	}
	err = errors.Join(
		os.WriteFile(filepath.Join(dir, "rabbitmq.conf"), []byte(conf), 0o600),
		os.WriteFile(filepath.Join(dir, "plugins"), []byte("[]."), 0o600),
		os.WriteFile(filepath.Join(dir, ".erlang.cookie"), []byte("BENCHPEERS"), 0o400))
	port := func(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }
	names := port(ports[2*servers])
	for i := range servers {
		own := filepath.Join(dir, fmt.Sprint("n", i))
		r.env[i] = []string{
			"HOME=" + dir, "RUNNING_UNDER_SYSTEMD=true", // so that the script becomes the server
			"RABBITMQ_CONF_ENV_FILE=/dev/null",
			"ERL_EPMD_PORT=" + names, "ERL_EPMD_ADDRESS=127.0.0.1", "RABBITMQ_NODENAME=" + nodeName(i),
			"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_NODE_PORT=" + port(ports[i]),
			"RABBITMQ_DIST_PORT=" + port(ports[servers+i]),
			`RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}`,
			"RABBITMQ_CONFIG_FILE=" + filepath.Join(dir, "rabbitmq.conf"),
			"RABBITMQ_ENABLED_PLUGINS_FILE=" + filepath.Join(dir, "plugins"),
			"RABBITMQ_MNESIA_BASE=" + own, "RABBITMQ_LOG_BASE=" + own, "RABBITMQ_LOGS=-",
			"RABBITMQ_PID_FILE=" + own + ".pid", "RABBITMQ_GENERATED_CONFIG_DIR=" + own,
		}
	}
	r.names = exec.Command("epmd", "-address", "127.0.0.1", "-port", names)
	r.names.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	return r, errors.Join(err, r.names.Start())
}

func nodeName(i int) string { return fmt.Sprintf("bench%d@localhost", i) }

func (r *rabbitMQ) start(context.Context) error {
	for i := range servers {
		if err := r.startNode(i); err != nil {
			return err
		}
	}
	return nil
}

func (r *rabbitMQ) startNode(i int) error {
	argv := append([]string{"env"}, r.env[i]...)
	return r.launch(i, append(argv, filepath.Join(r.scripts, "rabbitmq-server"))...)
}

// control runs rabbitmqctl for a node.
func (r *rabbitMQ) control(ctx context.Context, node int, args ...string) error {
	ctl := exec.CommandContext(ctx, filepath.Join(r.scripts, "rabbitmqctl"), args...)
	ctl.Env = append(os.Environ(), r.env[node]...)
	if out, err := ctl.CombinedOutput(); err != nil {
		return fmt.Errorf("rabbitmqctl %s: %w: %s", args[0], err, out)
	}
	return nil
}

// boot starts one node after the other, so that each finds those before it. It waits until they are a cluster: a queue
// has replicas only on nodes that are in it when it is declared.
func (r *rabbitMQ) boot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for i := range servers {
		err := r.startNode(i)
		if err == nil { // it fails until the node can be reached
			err = until(ctx, time.Minute, func(context.Context) error { return r.control(ctx, i, "await_startup") })
		}
		if err != nil {
			return err
		}
	}
	return r.control(ctx, 0, "await_online_nodes", fmt.Sprint(servers))
}

// connection to a node, which is shared, or to another one if that node does not answer.
func (r *rabbitMQ) connection(key connectionKey) (*amqp.Connection, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var errs []error
	if c := r.connections[key]; c != nil && !c.IsClosed() {
		return c, nil
	}
	for i := range servers {
		at := r.clients[(key.node+i)%servers]
		c, err := amqp.DialConfig("amqp://guest:guest@"+at+"/", amqp.Config{
			Heartbeat: 10 * time.Second, Locale: "en_US",
			Dial: func(network, addr string) (net.Conn, error) { return net.DialTimeout(network, addr, time.Second) },
		})
		if err == nil {
			r.connections[key] = c
			return c, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

func (r *rabbitMQ) channel(key connectionKey) (*amqp.Channel, error) {
	c, err := r.connection(key)
	if err != nil {
		return nil, err
	}
	return c.Channel()
}

func (r *rabbitMQ) create(_ context.Context, topic string, shards int) error {
	for i := range shards {
		ch, err := r.channel(connectionKey{node: i % servers})
		if err != nil {
			return err
		}
		_, err = ch.QueueDeclare(shardName(topic, i), true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
		if err = errors.Join(err, ch.Close()); err != nil {
			return err
		}
	}
	return nil
}

// later makes a queue of which nobody takes anything, so that its messages expire and go to the other one. That is how
// RabbitMQ delays messages without a plug-in.
func (r *rabbitMQ) later(ctx context.Context, queue string, delay time.Duration) (scatterer, error) {
	ch, err := r.channel(connectionKey{})
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("%s-after-%s-", queue, delay)
	_, err = ch.QueueDeclare(shardName(name, 0), true, false, false, false, amqp.Table{
		"x-queue-type": "quorum", "x-message-ttl": delay.Milliseconds(),
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": shardName(queue, 0),
	})
	if err = errors.Join(err, ch.Close()); err != nil {
		return nil, err
	}
	return r.scatterer(ctx, name, 1)
}

func persistent(value []byte) amqp.Publishing {
	return amqp.Publishing{DeliveryMode: amqp.Persistent, Body: value}
}

func (r *rabbitMQ) publish(ctx context.Context, topic string, value []byte) (err error) {
	if r.one == nil || r.one.IsClosed() {
		if r.one, err = r.channel(connectionKey{}); err != nil {
			return err
		}
		if err := r.one.Confirm(false); err != nil {
			return err
		}
	}
	sent, err := r.one.PublishWithDeferredConfirmWithContext(ctx, "", shardName(topic, 0), false, false, persistent(value))
	if err != nil {
		return err
	}
	if ok, err := sent.WaitContext(ctx); err != nil || !ok {
		r.one = nil // a channel that was opened during an election may go on to refuse; it ends with its connection
		return errors.Join(err, errNotConfirmed)
	}
	return nil
}

var errNotConfirmed = errors.New("RabbitMQ did not confirm a message")

// rabbitSender has a channel to each node. Each message is confirmed by itself.
type rabbitSender struct {
	topic    string
	channels [servers]*amqp.Channel
	waiting  [servers]chan func(error) // what is not confirmed, in the order of the channel
	readers  sync.WaitGroup
}

func (r *rabbitMQ) scatterer(_ context.Context, topic string, shards int) (scatterer, error) {
	s := &rabbitSender{topic: topic}
	for i := range min(servers, shards) {
		ch, err := r.channel(connectionKey{node: i})
		if err == nil {
			err = ch.Confirm(false)
		}
		if err != nil {
			return nil, err
		}
		confirmed := ch.NotifyPublish(make(chan amqp.Confirmation, jobsUnderWay))
		s.channels[i], s.waiting[i] = ch, make(chan func(error), jobsUnderWay)
		s.readers.Go(func() {
			for c := range confirmed {
				done := <-s.waiting[i]
				if c.Ack {
					done(nil)
				} else {
					done(errNotConfirmed)
				}
			}
			for done := range s.waiting[i] {
				done(errNotConfirmed)
			}
		})
	}
	return s, nil
}

func (s *rabbitSender) sendTo(ctx context.Context, shard int, value []byte, done func(error)) {
	i := shard % servers
	s.waiting[i] <- done
	// If this fails, the channel is closed, and done hears of it from the reader.
	_ = s.channels[i].PublishWithContext(ctx, "", shardName(s.topic, shard), false, false, persistent(value))
}

func (s *rabbitSender) finish(context.Context) error {
	var errs []error
	for i, ch := range s.channels {
		if ch != nil {
			errs = append(errs, ch.Close())
			close(s.waiting[i])
		}
	}
	s.readers.Wait()
	return errors.Join(errs...)
}

// work gives each worker a channel, whose prefetch is atOnce.
func (r *rabbitMQ) work(
	ctx context.Context, queue string, shards, workers, atOnce int, handle func([]byte),
) error {
	var wg sync.WaitGroup
	for i := range shards {
		for w := range workers {
			key := connectionKey{node: i % servers, group: 1 + w/workersPerConnection}
			wg.Go(func() {
				for ctx.Err() == nil {
					// It ends when the node does. Another one has the queue then.
					_ = r.consume(ctx, key, shardName(queue, i), atOnce, handle)
				}
			})
		}
	}
	wg.Wait()
	return nil
}

func (r *rabbitMQ) consume(
	ctx context.Context, key connectionKey, queue string, atOnce int, handle func([]byte),
) error {
	ch, err := r.channel(key)
	if err == nil {
		defer func() { _ = ch.Close() }()
		err = ch.Qos(atOnce, 0, false)
	}
	if err != nil {
		time.Sleep(5 * time.Millisecond)
		return err
	}
	messages, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for {
		select {
		case m, ok := <-messages:
			if !ok {
				return amqp.ErrClosed
			}
			handle(m.Body)
			if err := m.Ack(false); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// leader is the node at which the queue was declared.
func (r *rabbitMQ) leader(context.Context, string) (int, error) { return 0, nil }

func (r *rabbitMQ) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.killAll()
	for _, c := range r.connections {
		if c != nil {
			_ = c.Close()
		}
	}
	_ = r.names.Process.Kill()
	_ = r.names.Wait()
	return os.RemoveAll(r.dir)
}
