package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	responseTimeout = 30 * time.Second
	// retryTime is how long a request is repeated while the server elects leaders or loads coordinators.
	retryTime     = 20 * time.Second
	retryInterval = 20 * time.Millisecond
)

var (
	formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("differential"))
	errClosed = errors.New("the broker closed the connection")
)

// link names a connection. Producers and members have connections of their own, as separate processes would.
type link struct{ client, addr string }

func (s *session) connect(l link) (net.Conn, error) {
	if s.conns[l] == nil {
		conn, err := net.DialTimeout("tcp", l.addr, responseTimeout)
		if err != nil {
			return nil, err
		}
		if err := s.logIn(conn, l.client); err != nil {
			conn.Close()
			return nil, err
		}
		s.conns[l] = conn
	}
	return s.conns[l], nil
}

func (s *session) disconnect(client string) {
	for l, conn := range s.conns {
		if l.client == client {
			conn.Close()
			delete(s.conns, l)
		}
	}
}

// exchange sends a request and reads its response. After a produce request without acknowledgement it asks for the
// API versions instead, to learn whether the connection is still open.
func exchange(conn net.Conn, req kmsg.Request) (kmsg.Response, error) {
	frames := formatter.AppendRequest(nil, req, 1)
	if produce, ok := req.(*kmsg.ProduceRequest); ok && produce.Acks == 0 {
		frames = append(frames, formatter.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 2)...)
		_, err := transfer(conn, frames)
		return req.ResponseKind(), err
	}
	frame, err := transfer(conn, frames)
	if err != nil {
		return nil, err
	}
	resp, header := req.ResponseKind(), 4
	if resp.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		header++ // no tagged fields
	}
	return resp, resp.ReadFrom(frame[min(header, len(frame)):])
}

func transfer(conn net.Conn, frames []byte) ([]byte, error) {
	var size uint32
	err := conn.SetDeadline(time.Now().Add(responseTimeout))
	if err == nil {
		_, err = conn.Write(frames)
	}
	if err == nil {
		err = binary.Read(conn, binary.BigEndian, &size)
	}
	frame := make([]byte, size)
	if err == nil {
		_, err = io.ReadFull(conn, frame)
	}
	if timeout, ok := errors.AsType[net.Error](err); err != nil && !(ok && timeout.Timeout()) {
		return nil, errClosed
	}
	return frame, err
}

// route returns the address of the broker that is to get a request.
type route func() string

// send sends a request, and repeats it for as long as the answer is one that every client retries without telling the
// application.
func (s *session) send(client string, to route, req kmsg.Request) (kmsg.Response, error) {
	for began := time.Now(); ; {
		conn, err := s.connect(link{client, to()})
		if err != nil {
			return nil, err
		}
		resp, err := exchange(conn, req)
		if err != nil {
			s.disconnect(client)
			return nil, err
		}
		end, isEnd := resp.(*kmsg.EndTxnResponse)
		if isEnd && end.ErrorCode == kerr.ConcurrentTransactions.Code && s.step.Bool("exact") {
			return resp, nil // see the kept difference stale-end
		}
		if !slices.ContainsFunc(errorCodes(resp), transient) || !s.pause(began) {
			return resp, nil
		}
	}
}

// pause waits before a retry. It returns false if the time for retries is over.
func (s *session) pause(began time.Time) bool {
	select {
	case <-time.After(retryInterval):
		return time.Since(began) < retryTime
	case <-s.ctx.Done():
		return false
	}
}

func transient(code int16) bool {
	return slices.Contains([]error{
		kerr.LeaderNotAvailable, kerr.NotLeaderForPartition, kerr.CoordinatorLoadInProgress, kerr.NotCoordinator,
		kerr.CoordinatorNotAvailable, kerr.ConcurrentTransactions, kerr.NotController, kerr.NotEnoughReplicas,
	}, kerr.ErrorForCode(code))
}

// errorCodes returns the errors anywhere in a response.
func errorCodes(resp kmsg.Response) (codes []int16) {
	eachField(reflect.ValueOf(resp), "ErrorCode", func(v reflect.Value) {
		if v.Int() != 0 {
			codes = append(codes, int16(v.Int()))
		}
	})
	return codes
}

// eachField visits the fields with a name, at any depth.
func eachField(v reflect.Value, name string, visit func(reflect.Value)) {
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			eachField(v.Index(i), name, visit)
		}
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == name {
				visit(v.Field(i))
			} else {
				eachField(v.Field(i), name, visit)
			}
		}
	}
}

// ask sends a request of the session's own, which is not part of a step's answer. If it fails, the response is empty.
func ask[R kmsg.Response](s *session, to route, req kmsg.Request) R {
	req.SetVersion(s.version(req))
	resp, err := s.send("", to, req)
	if err != nil {
		resp = req.ResponseKind()
	}
	return resp.(R)
}

// version returns the highest version of a request that both sides know.
func (s *session) version(req kmsg.Request) int16 {
	return min(req.MaxVersion(), s.versions[req.Key()])
}

// learnCluster reads the server's API versions and brokers.
func (s *session) learnCluster() error {
	for _, key := range ask[*kmsg.ApiVersionsResponse](s, s.anyBroker, kmsg.NewPtrApiVersionsRequest()).ApiKeys {
		s.versions[key.ApiKey] = key.MaxVersion
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, b := range ask[*kmsg.MetadataResponse](s, s.anyBroker, req).Brokers {
		s.brokers[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	if want := len(s.server.Addrs["kafka"]); len(s.brokers) != want {
		return fmt.Errorf("the metadata has %d of %d brokers", len(s.brokers), want)
	}
	return nil
}

// anyBroker is the route that takes the brokers in turn.
func (s *session) anyBroker() string {
	s.turn++
	return s.server.Addr("kafka", s.turn)
}

func at(addr string) route { return func() string { return addr } }

func (s *session) describeTopic(to route, topic string) kmsg.MetadataResponseTopic {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	return first(ask[*kmsg.MetadataResponse](s, to, req).Topics)
}

// leader is the route to a partition's leader, or to the first broker if there is no such partition.
func (s *session) leader(topic string, partition int32) route {
	return func() string {
		for _, p := range s.describeTopic(s.anyBroker, topic).Partitions {
			if p.Partition == partition && p.Leader >= 0 {
				return s.brokers[p.Leader]
			}
		}
		return s.server.Addr("kafka", 0)
	}
}

const groupCoordinator, transactionCoordinator = 0, 1

func (s *session) coordinator(kind int8, key string) route {
	return func() string {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorType, req.CoordinatorKeys = kind, []string{key}
		found := first(ask[*kmsg.FindCoordinatorResponse](s, s.anyBroker, req).Coordinators)
		if addr, ok := s.brokers[found.NodeID]; ok && found.ErrorCode == 0 {
			return addr
		}
		return s.server.Addr("kafka", 0)
	}
}

// first returns the first element of a list, or the zero value.
func first[T any](list []T) (element T) {
	if len(list) > 0 {
		element = list[0]
	}
	return element
}
