package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/grpcapi"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/kafka"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/membership"
)

// notReadyAfter is how long each step towards being ready may take before that is logged.
const notReadyAfter = 30 * time.Second

// becomeReady waits until the broker is of use: it knows the cluster's metadata as of now, is registered in it, and its
// replicas are open (or have failed to open, which Status tells).
func (b *Broker) becomeReady() {
	for _, step := range []struct {
		waitsFor string
		wait     func(context.Context) error
	}{
		{"the cluster, of which no leader has answered", b.awaitSynced},
		{"the controller to register this broker", b.awaitRegistered},
		{"its replicas to open", b.replicas.AwaitOpen},
	} {
		late := time.AfterFunc(notReadyAfter, func() {
			b.log.Warn("not ready yet", "waits for", step.waitsFor)
			if err := b.checkTenantsSecured(); err != nil { // secured brokers may be refusing this one
				b.log.Error("refusing clients", "error", err)
			}
		})
		err := step.wait(b.ctx)
		late.Stop()
		if err != nil {
			return
		}
	}
	b.records.ReserveProducerIDs(b.ctx)
	b.warnOfListenerGaps()
	b.setServing(true)
	b.log.Info("ready", b.readyFields()...)
	close(b.ready)
}

// readyFields are the keys and values of the log entry "ready". They name every listener.
func (b *Broker) readyFields() []any {
	kafkaScheme := api.DefaultKafkaListener
	if b.security != nil {
		kafkaScheme = "TLS"
	}
	fields := []any{"cluster", b.identity.ClusterID(), "grpc", b.grpcAddr, "kafka", b.kafkaListeners(kafkaScheme),
		"console", b.ConsoleURL()}
	for _, l := range b.listeners {
		switch l.protocol {
		case grpcapi.Protocol, kafka.Protocol:
		case console.Protocol: // it serves metrics even if the console is off
			fields = append(fields, "metrics", b.MetricsAddr())
		default:
			fields = append(fields, l.protocol.Name, b.Addr(l.protocol.Name))
		}
	}
	return fields
}

func (b *Broker) awaitSynced(ctx context.Context) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, b.cfg.Timing.CallTimeout)
		changed := b.node.Changed()
		err := b.node.Sync(attempt)
		if err != nil && !errors.Is(err, metadata.ErrClosed) {
			select { // not before something has changed, or a moment has passed
			case <-changed:
			case <-time.After(50 * time.Millisecond):
			case <-ctx.Done():
			}
		}
		cancel()
		if err := b.checkNotBanned(ctx); err != nil {
			return err
		}
		if err == nil {
			if err := b.awaitRestored(ctx); err != nil {
				return err
			}
			if err := b.checkTenantsSecured(); err != nil {
				b.fail(err)
				return err
			}
			b.wg.Go(b.watchForTenants)
			b.watchClock() // first: a broker that is synced gives its time to records
			b.gate.Open()
			b.replicas.Wake()
			b.route.Notify()
		}
		if err == nil || ctx.Err() != nil || errors.Is(err, metadata.ErrClosed) {
			return errors.Join(err, ctx.Err())
		}
	}
}

// whyNotCurrent says what awaitSynced waits for. It relies on gossip and the Raft configuration, not on the metadata.
func (b *Broker) whyNotCurrent() string {
	if !b.node.HasCluster() {
		return "it has not joined a cluster yet; check --join and --bootstrap-expect, and start the other brokers"
	}
	if err := b.checkTenantsSecured(); err != nil {
		return err.Error()
	}
	if b.node.Latest().AwaitsRestore() {
		return "the cluster is being restored from a backup"
	}
	if leader := b.node.Leader(); leader != api.NoBroker {
		return fmt.Sprintf("it is catching up with the metadata leader, broker %d", leader)
	}
	voters, reachable := b.metadataVoters()
	why := fmt.Sprintf("it is waiting for a metadata quorum, which needs %d of the brokers %v; reachable: %v",
		len(voters)/2+1, voters, reachable)
	if 2*len(reachable) <= len(voters) {
		why += "; " + recoveryHint
	}
	return why
}

// isOperator reports whether the broker's own configuration grants a principal all permissions.
func (b *Broker) isOperator(p api.Principal) bool {
	return !b.guarded() || slices.Contains(b.cfg.SuperUsers, p)
}

// awaitRegistered waits until this broker is on record and, for a moment, until all brokers that gossip shows are: a
// topic created right after the first start should find the whole cluster.
func (b *Broker) awaitRegistered(ctx context.Context) error {
	others := time.NewTimer(b.cfg.Timing.CreateWait)
	defer others.Stop()
	for {
		changed, gossip := b.node.Changed(), b.route.Wait()
		self, all := b.registered()
		if all {
			return nil
		}
		patience := others.C
		if !self {
			patience = nil
		}
		select {
		case <-changed:
		case <-gossip:
		case <-patience:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// registered says whether this broker, and whether all that gossip shows, are on record with the addresses that they
// have now.
func (b *Broker) registered() (self, all bool) {
	brokers := b.node.Latest().Brokers
	self, all = b.node.Level() > 0 && isRegistered(brokers[b.cfg.ID], b.gossipMeta(nil)), true
	for _, m := range b.members.Load().Members() {
		if m.State == membership.Alive {
			all = all && isRegistered(brokers[api.BrokerID(m.ID)], m.Meta)
		}
	}
	return self, self && all
}

func isRegistered(r *metadata.Broker, m membership.Meta) bool {
	return r != nil && r.Incarnation == m.Incarnation && r.Levels == m.Levels && r.GRPCAddr == m.GRPCAddr &&
		r.PeerAddr == m.PeerAddr &&
		maps.Equal(r.KafkaAddrs, m.KafkaAddrs)
}
