package main

import (
	"bufio"
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

//go:embed programs/*.java programs/*.py
var programSources embed.FS

const setupHint = "'scripts/conformance/kafka/setup java-driver python' installs the Kafka clients"

// installedClient returns a path in the directory that scripts/conformance/kafka/setup fills.
func installedClient(path string) string {
	cache, _ := os.UserCacheDir() // without one, the program fails to start
	return filepath.Join(cmp.Or(os.Getenv("CONFORMANCE_CACHE"), filepath.Join(cache, "flotilla", "conformance")), path)
}

// writeSource copies a file of the folder programs, and returns the path of the copy.
func (w *workload) writeSource(name string) (string, error) {
	source, err := programSources.ReadFile("programs/" + name)
	if err != nil {
		return "", err
	}
	path := filepath.Join(w.certDir, w.name+"-"+name)
	return path, os.WriteFile(path, source, 0o600)
}

// kafkaCommand returns a command line that ends with the workload's topic and the client's settings.
type kafkaCommand func(*workload) ([]string, error)

func javaCommand(name string, jvmFlags ...string) kafkaCommand {
	return func(w *workload) ([]string, error) {
		source, err := w.writeSource(name)
		login := fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;",
			appUser, w.password)
		java := []string{"java", "-XX:+UseSerialGC", "-cp", installedClient("java-driver/lib/*"),
			"-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
			"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.NetworkClient=info"}
		return slices.Concat(java, jvmFlags, w.kafkaArguments(source,
			"ssl.truststore.type=PEM", "ssl.truststore.location="+w.caFile(), "sasl.jaas.config="+login)), err
	}
}

var librdkafkaCommand = pythonCommand("probe.py")

func pythonCommand(name string) kafkaCommand {
	return func(w *workload) ([]string, error) {
		source, err := w.writeSource(name)
		return append([]string{installedClient("python/bin/python")}, w.kafkaArguments(source,
			"ssl.ca.location="+w.caFile(), "sasl.username="+appUser, "sasl.password="+w.password)...), err
	}
}

func (w *workload) kafkaArguments(source string, login ...string) []string {
	args := []string{source, w.name, "bootstrap.servers=" + strings.Join(w.procs.KafkaAddrs()[:replicas], ",")}
	if w.unsecured() {
		return args
	}
	return slices.Concat(args, []string{"security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-256"}, login)
}

func (c *credentials) caFile() string { return filepath.Join(c.tlsDir("client", appUser), "ca.crt") }

// program is a client in another language. It runs until its input or its workload ends.
type program struct {
	input        io.WriteCloser
	stopping     atomic.Bool
	ready, ended chan struct{}
}

// startProgram returns when the program has printed "ready". It passes the other lines of the output to handle, whose
// errors count as the client's.
func (w *workload) startProgram(argv []string, handle func(line string) error) (*program, error) {
	cmd := exec.CommandContext(w.ctx, argv[0], argv[1:]...)
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	log, logErr := cmd.StderrPipe()
	if err := errors.Join(inputErr, outputErr, logErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("%w; %s", err, setupHint)
	}
	p := &program{input: input, ready: make(chan struct{}), ended: make(chan struct{})}
	logTail := make(chan string, 1)
	w.wg.Go(func() { logTail <- w.readClientLog(log) })
	w.wg.Go(func() {
		defer close(p.ended)
		p.readOutput(output, func(line string) { w.note(handle(line)) })
		tail := <-logTail
		err := cmd.Wait()
		stopped := err == nil && p.stopping.Load()
		if !stopped && w.ctx.Err() == nil {
			w.fail(fmt.Errorf("%s: the program has ended: %v; its log ends with:\n%s\n%s", w.name, err, tail, setupHint))
		}
	})
	select {
	case <-p.ready:
		return p, nil
	case <-p.ended:
	case <-time.After(patience):
	}
	return nil, errors.New("the program did not become ready")
}

func (p *program) readOutput(output io.Reader, handle func(line string)) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if lines.Text() == "ready" {
			close(p.ready)
		} else {
			handle(lines.Text())
		}
	}
}

// loggedDisconnection matches what librdkafka, our programs, Kafka's Java client and Pulsar's client log when they lose
// a connection. Pulsar's client logs each attempt to reconnect, and only the first has a delay of at most 0.1 s.
var loggedDisconnection = regexp.MustCompile(
	`Disconnected.*|Node \S+ disconnected|Schedule reconnection in 0(\.0\d*|\.1)? s`)

// readClientLog returns the last lines. A client logs what it handles by itself, so only disconnections count.
func (w *workload) readClientLog(log io.Reader) string {
	const kept = 20
	var tail []string
	for lines := bufio.NewScanner(log); lines.Scan(); {
		tail = append(tail[max(0, len(tail)-kept):], lines.Text())
		if found := loggedDisconnection.FindString(lines.Text()); found != "" {
			w.note(fmt.Errorf("%w: the client logs %q", errDisconnected, found))
		}
	}
	return strings.Join(tail, "\n")
}

// tell writes a line to the program's input.
func (p *program) tell(words ...any) error {
	_, err := fmt.Fprintln(p.input, words...)
	return err
}

func (p *program) stop() {
	p.stopping.Store(true)
	_ = p.input.Close()
	<-p.ended
}
