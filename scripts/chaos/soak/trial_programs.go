package main

// The clients of OpenWire, STOMP and Pulsar are programs that both write and read. Their arguments are:
//
//	QUEUE BROKERS AUTHORITY USER PASSWORD write
//	QUEUE BROKERS AUTHORITY USER PASSWORD read PREFETCH READERS SECONDS
//
// BROKERS has addresses with commas between them. AUTHORITY is the file of the certificate authority, and is empty if
// the cluster is unsecured. For each line "NUMBER BODY" of its input, a writer sends a message without waiting for the
// one before, and later prints either "sent NUMBER" or "failed NUMBER REASON". deployProgram describes the readers.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

const (
	// jmsJars is where 'make ordinary' puts the libraries of scripts/conformance/jms/pom.xml.
	jmsJars = "bin/jms-jars"
	// programPrefetch is the large prefetch count. It is the default of all three clients.
	programPrefetch = 1000
)

var (
	activeMQProgram = clientProgram{"openwire", "OpenWire.java",
		[]string{"java", "-XX:+UseSerialGC", "-cp", jmsJars + "/*"}}
	stompProgram  = clientProgram{"stomp", "stomp_client.py", []string{pikaPython}}
	pulsarProgram = clientProgram{"pulsar", "pulsar_client.py", []string{pikaPython}}

	activeMQDriver = driver{name: "activemq", needs: needFiles("java", jmsJars), queue: true, create: createJMSQueue,
		write: activeMQProgram.write, read: activeMQProgram.read}
	stompDriver = driver{name: "stomp.py", needs: needFiles(pikaPython), queue: true, create: createJMSQueue,
		write: stompProgram.write, read: stompProgram.read}
	pulsarDriver = driver{name: "pulsar", needs: needFiles(pikaPython), queue: true, sizeMax: 5 << 20,
		create: createPulsarSubscription, write: pulsarProgram.write, read: pulsarProgram.read}
)

// createPulsarSubscription gives the subscription the name of its topic.
func createPulsarSubscription(ctx context.Context, f *flow) error {
	if err := f.createTopic(ctx, f.name, 1, nil); err != nil {
		return err
	}
	err := f.administerPulsar(ctx, http.MethodPut, f.name+"/subscription/"+f.name, "")
	if errors.Is(err, errPulsarConflict) { // an earlier attempt succeeded
		return nil
	}
	return err
}

type clientProgram struct {
	listener, source string
	interpreter      []string
}

func (p clientProgram) command(f *flow, role ...string) ([]string, error) {
	source, err := f.writeSource(p.source)
	authority := f.caFile()
	if f.unsecured() {
		authority = ""
	}
	brokers := strings.Join(f.addrs[p.listener][:replicas], ",")
	return slices.Concat(p.interpreter, []string{source, f.name, brokers, authority, appUser, f.password}, role), err
}

// read also starts the writer, so that the time which a program needs to start is not measured.
func (p clientProgram) read(f *flow) error {
	if err := p.startWriter(f); err != nil {
		return err
	}
	argv, err := p.command(f, "read", fmt.Sprint(f.prefetchCount(programPrefetch)))
	if err != nil {
		return err
	}
	return f.deployProgram(argv)
}

// write leaves the choice of the broker to the program, which stays connected between two calls.
func (p clientProgram) write(f *flow, _ int, use func(sender) error) error {
	if err := p.startWriter(f); err != nil {
		return err
	}
	return use(f.writer.send)
}

// startWriter does nothing if the writer runs.
func (p clientProgram) startWriter(f *flow) error {
	if f.writer != nil {
		return nil
	}
	argv, err := p.command(f, "write")
	if err != nil {
		return err
	}
	w := &writerProgram{outcomes: make(chan sendOutcome, sendMessages)}
	w.program, err = f.startProgram(argv, w.handleLine)
	if err == nil {
		f.writer = w
	}
	return err
}

// writerProgram ends with its workload.
type writerProgram struct {
	*program
	outcomes chan sendOutcome // has room for all messages of a send
}

type sendOutcome struct {
	index int // among the messages of a send
	err   error
}

func (w *writerProgram) handleLine(line string) error {
	what, rest, _ := strings.Cut(line, " ")
	number, reason, _ := strings.Cut(rest, " ")
	index, err := strconv.Atoi(number)
	switch {
	case what == "sent" && err == nil:
		w.outcomes <- sendOutcome{index, nil}
	case what == "failed" && err == nil:
		w.outcomes <- sendOutcome{index, errors.New(reason)}
	default:
		return errors.New(line)
	}
	return nil
}

func (w *writerProgram) send(messages []outgoing) (first error) {
	for i, m := range messages {
		if err := w.tell(i, string(m.body)); err != nil {
			return err
		}
	}
	for range messages {
		select {
		case outcome := <-w.outcomes:
			if outcome.err == nil {
				messages[outcome.index].acknowledged()
			}
			first = cmp.Or(first, outcome.err)
		case <-w.ended:
			return errors.New("the writer has ended")
		}
	}
	return first
}
