package sim

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/producermodel"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

const (
	resumingIP      = "10.0.8.8"
	resumingTimeout = 700 * milli
	resumingVersion = 8 // of Produce: the last whose response header has no tagged fields
)

// resumingProducer connects the model of a client to the brokers' Kafka listeners.
type resumingProducer struct {
	*producermodel.Producer
	r      *run
	client producermodel.Client
	id     int64
	// forgotten is the number of its records that the partition does not know. tooLarge is about the next one.
	forgotten int
	tooLarge  bool
	conns     map[api.BrokerID]*resumingConn
}

type resumingConn struct {
	net.Conn
	inFlight []producermodel.Attempt
}

func (c *resumingConn) send(req kmsg.Request) error {
	_ = c.SetDeadline(time.Now().Add(resumingTimeout))
	_, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 0))
	return err
}

// receive returns the body of the next response.
func (c *resumingConn) receive() ([]byte, error) {
	_ = c.SetDeadline(time.Now().Add(resumingTimeout))
	var header struct{ Size, Correlation uint32 }
	if err := binary.Read(c, binary.BigEndian, &header); err != nil {
		return nil, err
	}
	body := make([]byte, header.Size-4)
	_, err := io.ReadFull(c, body)
	return body, err
}

func (p *resumingProducer) connect(id api.BrokerID) error {
	if p.conns[id] != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(p.r.work.ctx, resumingTimeout)
	defer cancel()
	nc, err := p.r.c.Net.Dial(ctx, resumingIP, p.r.node(id).addr(kafkaPort))
	if err != nil {
		return err
	}
	c := &resumingConn{Conn: nc}
	p.conns[id] = c
	err = c.send(&kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: string(p.client), ClientSoftwareVersion: "1"})
	if err == nil {
		_, err = c.receive()
	}
	return err
}

func (p *resumingProducer) write(id api.BrokerID, a producermodel.Attempt) {
	value := fmt.Sprint(a.Value)
	if p.tooLarge && a.Value == p.forgotten {
		value = strings.Repeat("0", resumedBatchMax)
	}
	batch := recordtest.Strings([]string{value}, recordtest.Producer(p.id, a.Epoch, a.Sequence))
	err := p.connect(id)
	if err == nil {
		err = p.conns[id].send(&kmsg.ProduceRequest{Version: resumingVersion, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
			{Topic: resumedTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}})
	}
	if err != nil {
		p.disconnect(id)
		p.Handle(a, kerr.NetworkException)
		return
	}
	p.conns[id].inFlight = append(p.conns[id].inFlight, a)
}

// readFrom waits for one response, if the broker owes any.
func (p *resumingProducer) readFrom(id api.BrokerID) {
	c := p.conns[id]
	if c == nil || len(c.inFlight) == 0 {
		return
	}
	resp := kmsg.ProduceResponse{Version: resumingVersion}
	body, err := c.receive()
	if err == nil {
		err = resp.ReadFrom(body)
	}
	if err != nil {
		p.disconnect(id)
		return
	}
	p.Handle(c.inFlight[0], kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	c.inFlight = c.inFlight[1:]
}

func (p *resumingProducer) disconnect(id api.BrokerID) {
	c := p.conns[id]
	if c == nil {
		return
	}
	_ = c.Close()
	delete(p.conns, id)
	for _, a := range c.inFlight {
		p.Handle(a, kerr.NetworkException)
	}
}

func (p *resumingProducer) close() {
	for id := range p.conns {
		p.disconnect(id)
	}
}
