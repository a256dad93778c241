package e2e

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
)

// foreignConn renumbers mirror.PeerTag, so that the source ignores it as Kafka does.
type foreignConn struct{ net.Conn }

func (c foreignConn) Write(p []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(p, binary.AppendUvarint([]byte{1}, mirror.PeerTag),
		binary.AppendUvarint([]byte{1}, mirror.PeerTag+1)))
}

func TestSourceWithOnlyKafkasProtocol(t *testing.T) {
	from, to := pair(t, func(cfg *broker.Config) {
		dial := cfg.Seams.MirrorDial
		cfg.Seams.MirrorDial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return foreignConn{conn}, err
		}
	})
	seek := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 2}}}}}
	equal(t, try(seek.RequestWith(to.ctx, from.kafka())).must(t).ErrorCode, 0)
	try(to.promote(switchover)).fails(t, "needs a Flotilla source")
	try(to.promote(mirror.PromoteRequest{})).must(t)
	positions := try(to.b().SharePositions(to.ctx, "workers")).must(t)
	equal(t, len(positions), 1)
	equal(t, positions[0].Offset, 2)
}
