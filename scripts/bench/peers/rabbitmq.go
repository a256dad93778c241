package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// rabbitMQ is three nodes of an unmodified RabbitMQ, with quorum queues of three replicas. Queue i of several is
// declared at node i, so that its leader begins there, and its clients connect to that node.
type rabbitMQ struct {
	scripts, dir string // where rabbitmq-server is
	processes
	names *exec.Cmd // epmd, by which the nodes find one another
	env   [servers][]string
	*amqpClient
}

var errNoRabbitMQ = errors.New(
	"there is no rabbitmq-server: Debian and Ubuntu have a package of that name; -rabbitmq says where its scripts are")

func newRabbitMQ(scripts, dir string, log io.Writer) (*rabbitMQ, error) {
	r := &rabbitMQ{scripts: scripts, dir: dir, processes: processes{log: log}}
	if _, err := os.Stat(filepath.Join(scripts, "rabbitmq-server")); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoRabbitMQ, err)
	}
	ports, err := r.reserve(2*servers + 1)
	if err != nil {
		return nil, err
	}
	r.amqpClient = newAMQPClient(ports[:servers])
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

// boot starts all nodes together, because RabbitMQ 4 waits for its peers. It returns when they are a cluster: a queue
// has replicas only on nodes that are in it when it is declared.
func (r *rabbitMQ) boot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	if err := r.start(ctx); err != nil {
		return err
	}
	for i := range servers { // the command fails until the node can be reached
		err := until(ctx, time.Minute, func(context.Context) error { return r.control(ctx, i, "await_startup") })
		if err != nil {
			return err
		}
	}
	return r.control(ctx, 0, "await_online_nodes", fmt.Sprint(servers))
}

// leader is the node at which the queue was declared.
func (r *rabbitMQ) leader(context.Context, string) (int, error) { return 0, nil }

func (r *rabbitMQ) close() error {
	r.killAll()
	r.disconnect()
	_ = r.names.Process.Kill()
	_ = r.names.Wait()
	return os.RemoveAll(r.dir)
}
