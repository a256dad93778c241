package e2e

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// peer behaves on the wire as activemq-client does. It decodes every command, because the tests check their fields.
type peer struct {
	*testing.T
	cluster *brokertest.Cluster
	tls     *tls.Config
	nc      net.Conn
	name    string
	serial  int64
	inbox   []codec.Command
}

func (p *peer) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *peer) equal(got, want any) {
	p.Helper()
	if !reflect.DeepEqual(got, want) {
		p.Fatalf("got %+v, want %+v", got, want)
	}
}

func (p *peer) dial(id api.BrokerID, options map[string]any) *peer {
	nc, err := net.Dial("tcp", p.cluster.Broker(id).Addr("openwire"))
	if p.must(err); p.tls != nil {
		nc = tls.Client(nc, p.tls)
	}
	p.Cleanup(func() { _ = nc.Close() })
	p.must(nc.SetDeadline(time.Now().Add(time.Minute)))
	p = &peer{T: p.T, cluster: p.cluster, tls: p.tls, nc: nc, name: "ID:" + rand.Text() + "-1:1"}
	p.write(&codec.WireFormatInfo{Version: codec.MaxVersion + 1, Options: codec.AppendMap(nil, options, false)})
	await[*codec.BrokerInfo](p)
	return p
}

func (p *peer) connect(id api.BrokerID, info codec.ConnectionInfo) *peer {
	p.Helper()
	if p = p.dial(id, nil); info.Reconnect {
		p.write(&codec.ConnectionControl{})
	}
	info.ID = cmp.Or(info.ID, codec.ID{Type: codec.ConnectionID, Connection: p.name})
	p.call(&info)
	return p
}

func (p *peer) write(cmd codec.Command) {
	p.Helper()
	_, err := p.nc.Write(codec.Append(nil, codec.MaxVersion, cmd))
	p.must(err)
}

func (p *peer) read() (codec.Command, error) {
	frame, err := openwire.ReadFrame(p.nc)
	if err != nil {
		return nil, err
	}
	return codec.Decode(frame, codec.MaxVersion)
}

// await returns the next command of a type, and keeps the others. An unexpected outcome fails the test.
func await[T codec.Command](p *peer) T {
	p.Helper()
	for i := 0; ; i++ {
		if i == len(p.inbox) {
			cmd, err := p.read()
			p.must(err)
			p.inbox = append(p.inbox, cmd)
		}
		switch cmd := p.inbox[i].(type) {
		case T:
			p.inbox = slices.Delete(p.inbox, i, i+1)
			return cmd
		case *codec.Response, *codec.ExceptionResponse, *codec.ConnectionError:
			p.Fatalf("unexpected %T %+[1]v", cmd)
		}
	}
}

func (p *peer) request(cmd codec.Command) int32 {
	p.serial++
	*cmd.Head() = codec.Header{CommandID: int32(p.serial), ResponseRequired: true}
	p.write(cmd)
	return int32(p.serial)
}

func (p *peer) call(cmd codec.Command) {
	p.Helper()
	p.equal(p.request(cmd), await[*codec.Response](p).Request)
}

func (p *peer) refused(cmd codec.Command, part string) {
	p.Helper()
	p.request(cmd)
	if e := await[*codec.ExceptionResponse](p).Exception; !strings.Contains(fmt.Sprint(e), part) {
		p.Fatalf("got %v, want %s", e, part)
	}
}

// dropped expects the end of the connection, with no response before it.
func (p *peer) dropped() {
	p.Helper()
	for {
		cmd, err := p.read()
		if _, ok := cmd.(*codec.Response); ok || errors.Is(err, os.ErrDeadlineExceeded) {
			p.Fatalf("got %+v, %v", cmd, err)
		} else if err != nil {
			return
		}
	}
}

func (p *peer) id(kind byte) codec.ID {
	p.serial++
	return codec.ID{Type: kind, Connection: p.name, Session: 1, Value: p.serial}
}

func to(name string) jms.Destination { return jms.ParseDestination(name, jms.Queue) }

func (p *peer) message(name, text string) *codec.Message {
	producer := p.id(codec.ProducerID)
	return &codec.Message{
		Kind: codec.TextMessage, Producer: producer, ID: codec.MessageID{Producer: producer, Sequence: 1},
		Destination: to(name), Persistent: true, Priority: 4, Content: codec.EncodeText([]byte(text)),
	}
}

func (p *peer) send(name string, texts ...string) {
	p.Helper()
	for _, text := range texts {
		p.call(p.message(name, text))
	}
}

func (p *peer) consume(name string, info codec.ConsumerInfo) codec.ID {
	p.Helper()
	info.ID, info.Destination = cmp.Or(info.ID, p.id(codec.ConsumerID)), to(name)
	p.call(&info)
	return info.ID
}

// expect receives text messages. The empty text stands for a dispatch without a message.
func (p *peer) expect(texts ...string) (all []*codec.MessageDispatch) {
	p.Helper()
	for _, want := range texts {
		d := await[*codec.MessageDispatch](p)
		text, err := codec.DecodeText(d.Message.Content)
		p.must(err)
		p.equal(string(text), want)
		all = append(all, d)
	}
	return all
}

// holds consumes a queue, which must have exactly these messages.
func (p *peer) holds(name string, texts ...string) (all []*codec.MessageDispatch) {
	p.Helper()
	k := p.consume(name, codec.ConsumerInfo{})
	for i, text := range texts {
		p.write(&codec.MessagePull{Consumer: k})
		all = append(all, p.expect(text)...)
		p.call(ack(codec.StandardAck, all[i]))
	}
	p.write(&codec.MessagePull{Consumer: k, Timeout: -1})
	p.expect("")
	p.call(&codec.RemoveInfo{ID: k})
	return all
}

func ack(kind byte, ds ...*codec.MessageDispatch) *codec.MessageAck {
	return &codec.MessageAck{
		Consumer: ds[0].Consumer, Kind: kind, First: ds[0].Message.ID, Last: ds[len(ds)-1].Message.ID,
		Count: int32(len(ds)),
	}
}

// transact sends a transaction, and returns the command that ends it.
func (p *peer) transact(end byte, m *codec.Message, ds ...*codec.MessageDispatch) codec.Command {
	p.serial++
	m.Transaction = codec.TransactionID{Type: codec.LocalTransaction, Value: p.serial}
	p.write(&codec.TransactionInfo{Transaction: m.Transaction, Operation: codec.Begin})
	if p.write(m); len(ds) > 0 {
		a := ack(codec.StandardAck, ds...)
		a.Transaction = m.Transaction
		p.write(a)
	}
	return &codec.TransactionInfo{Transaction: m.Transaction, Operation: end}
}
