package activemq

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// jvm is the process of Clients.java, which all sessions share. It ends when its input closes.
type jvm struct {
	input   io.Writer
	serial  atomic.Int64
	waiting sync.Map // request ID -> chan []string
}

func startJVM(t *testing.T) (*jvm, error) {
	cmd := javaCommand(t, "Clients.java")
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	j := &jvm{input: input}
	var reader sync.WaitGroup
	reader.Go(func() { j.read(output) })
	t.Cleanup(func() {
		input.Close()
		reader.Wait()
		if err := cmd.Wait(); err != nil {
			t.Errorf("Clients.java: %v", err)
		}
	})
	_, err = j.call(t.Context(), "start", "failures", nil) // it answers when it has been compiled
	return j, err
}

func (j *jvm) read(output io.Reader) {
	lines := bufio.NewScanner(output)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		words := strings.Split(lines.Text(), " ")
		for i := range words {
			words[i], _ = url.QueryUnescape(words[i])
		}
		if answer, ok := j.waiting.Load(words[0]); ok {
			answer.(chan []string) <- words[1:]
		}
	}
}

// call returns the lines of an answer, and the exception that has ended it.
func (j *jvm) call(ctx context.Context, connection, verb string, o options) ([]string, error) {
	id, answer := fmt.Sprint(j.serial.Add(1)), make(chan []string, 1)
	j.waiting.Store(id, answer)
	defer j.waiting.Delete(id)
	request := id + " " + connection + " " + verb
	for name, value := range o {
		request += " " + url.QueryEscape(name+"="+value)
	}
	if _, err := io.WriteString(j.input, request+"\n"); err != nil {
		return nil, err
	}
	select {
	case lines := <-answer:
		if last := len(lines) - 1; last >= 0 && strings.HasPrefix(lines[last], "error ") {
			return lines[:last], errors.New(strings.TrimPrefix(lines[last], "error "))
		}
		return lines, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// jmsClient is a connection of activemq-client or Qpid JMS.
type jmsClient struct {
	*jvm
	id string
}

func connectJMS(ctx context.Context, java func() (*jvm, error), address string, o options) (client, error) {
	j, err := java()
	if err != nil {
		return nil, err
	}
	if o["failover"] != "" {
		address = "failover:(" + address + ")"
	}
	separator := "?"
	for _, option := range o.prefixed("url.") {
		address += separator + option[0] + "=" + option[1]
		separator = "&"
	}
	o["url"] = address
	c := &jmsClient{j, fmt.Sprint(j.serial.Add(1))}
	err = c.do(ctx, "connect", o, nil)
	if err != nil {
		_ = c.do(ctx, "close", o, nil)
	}
	return c, err
}

func (c *jmsClient) do(ctx context.Context, verb string, o options, m *message) error {
	if m != nil {
		o["message"] = m.native.(string)
	}
	if verb == "drop" {
		verb = "close"
	}
	_, err := c.call(ctx, c.id, verb, o)
	return err
}

func (c *jmsClient) poll(ctx context.Context, consumer string) (messages []*message, _ error) {
	lines, err := c.call(ctx, c.id, "poll", options{"consumer": consumer})
	for _, line := range lines {
		values, _ := url.ParseQuery(line)
		m := &message{fields: map[string]string{}, native: values.Get("message")}
		values.Del("message")
		for name := range values {
			m.fields[name] = values.Get(name)
		}
		messages = append(messages, m)
	}
	return messages, err
}

func (c *jmsClient) failures(ctx context.Context) []string {
	lines, err := c.call(ctx, c.id, "failures", nil)
	if err != nil {
		return []string{err.Error()}
	}
	return lines
}
