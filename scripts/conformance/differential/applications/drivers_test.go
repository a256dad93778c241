package applications

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

// drivers has a function for each library, which starts its driver at the first call and returns the address.
type drivers map[string]func() (string, error)

// installed returns a path in the folder that scripts/conformance/kafka/setup fills.
func installed(path string) string {
	caches := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
	return filepath.Join(cmp.Or(os.Getenv("CONFORMANCE_CACHE"), filepath.Join(caches, "flotilla/conformance")), path)
}

func java(classPath string, args ...string) *exec.Cmd {
	return exec.Command("java", append([]string{
		"-Xms512m", "-Xmx2g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", classPath,
	}, args...)...)
}

func port(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }

func newDrivers(t *testing.T) drivers {
	onDemand := func(name string, cmd *exec.Cmd, env ...string) func() (string, error) {
		addr := ports.For(t)
		cmd.Args = append(cmd.Args, port(addr))
		cmd.Env = append(os.Environ(), env...)
		return sync.OnceValues(func() (string, error) {
			if _, err := os.Stat(installed(name + ".done")); err != nil {
				return "", fmt.Errorf("run 'scripts/conformance/kafka/setup %s': %w", name, err)
			}
			harness.StartProcess(t, cmd)
			return addr, nil
		})
	}
	python := onDemand("python", exec.Command(installed("python/bin/python"), "-B", "drivers/python/driver.py"))
	classPath := installed("java-driver/classes") + ":" + installed("java-driver/lib/*")
	return drivers{
		"python": python, "confluent": python, "kafka-python": python, "aiokafka": python,
		"java":    onDemand("java-driver", java(classPath, "Driver")),
		"kafkajs": onDemand("js", exec.Command("node", "drivers/driver.js"), "NODE_PATH="+installed("js/node_modules")),
		"rskafka": onDemand("rust-driver", exec.Command(installed("rust-driver/debug/driver"))),
	}
}

func (d drivers) connect(ctx context.Context, library string, brokers []string) (*connection, error) {
	if d[library] == nil {
		return nil, fmt.Errorf("there is no library %q", library)
	}
	addr, err := d[library]()
	if err != nil {
		return nil, err
	}
	c, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	_, err = fmt.Fprintln(c, strings.Join(brokers, ","))
	return c, err
}

// connection exchanges lines with a driver.
type connection struct {
	net.Conn
	lines *bufio.Reader
}

func dial(ctx context.Context, addr string) (*connection, error) {
	var conn net.Conn
	err := await(ctx, func() (err error) {
		conn, err = net.Dial("tcp", addr)
		return err
	})
	return &connection{Conn: conn, lines: bufio.NewReader(conn)}, err
}

func (c *connection) ask(ctx context.Context, words ...string) ([]string, error) {
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	if _, err := fmt.Fprintln(c, strings.Join(words, "\t")); err != nil {
		return nil, err
	}
	line, err := c.lines.ReadString('\n')
	return strings.FieldsFunc(line, func(r rune) bool { return r == '\t' || r == '\n' }), err
}

// finish waits until the driver has closed the scenario's clients, which could otherwise create its topic again.
func (c *connection) finish() {
	_ = c.Conn.(*net.TCPConn).CloseWrite()
	_ = c.SetDeadline(time.Now().Add(patience))
	_, _ = c.lines.ReadByte()
	c.Close()
}
