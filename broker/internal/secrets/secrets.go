// Package secrets keeps the secrets in the metadata encrypted under the first key of the brokers' key files.
//
// Every broker rereads its file. The controller asks all brokers for the IDs of their keys, and acts only while every
// one of them answers and has the same key first. It then makes that key the cluster's, and encrypts what is in clear
// or under another key. So no broker is given a secret that it cannot decrypt, and controllers with different files
// do not undo each other's work. Keys never travel between brokers.
package secrets

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/keyring"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// methodKeys has an empty request.
const methodKeys = peers.JSON[peers.Verbatim, keysOf](peercall.SecretsKeys)

// Config has what a Keeper needs of its broker.
type Config struct {
	// Path is the key file that Keys was loaded from. It is empty if the broker has none.
	Path string
	Keys *keyring.File
	// Every is the interval at which the file is read and the secrets are checked.
	Every time.Duration
	// AcceptsSignatures says that a listener takes AWS signatures, which makes a ServerKey enough to log in.
	AcceptsSignatures bool
}

// Keeper is one broker's part. It starts no goroutine that outlives a call.
type Keeper struct {
	route *route.Router
	cfg   Config
}

// New returns a Keeper that answers other brokers.
func New(r *route.Router, cfg Config) *Keeper {
	k := &Keeper{route: r, cfg: cfg}
	methodKeys.Handle(r.Peers, route.Coded(r, func(context.Context, peers.Verbatim) (keysOf, error) {
		return k.local(), nil
	}))
	return k
}

// Run rereads the key file and, on the controller, encrypts secrets, until ctx ends. The broker must have a key file.
func (k *Keeper) Run(ctx context.Context) {
	tick := time.NewTicker(k.cfg.Every)
	defer tick.Stop()
	for {
		k.reload()
		if err := k.reseal(ctx); err != nil && ctx.Err() == nil {
			k.route.Logger.Warn("cannot encrypt the stored secrets; will retry", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (k *Keeper) reload() {
	wasValid := k.cfg.Keys.Err() == nil
	changed, err := k.cfg.Keys.Load(k.cfg.Path, k.keysInUse()...)
	if err != nil && wasValid {
		k.route.Logger.Warn("cannot reload the secrets key file; keeping the previous keys", "error", err)
	}
	if changed {
		k.route.Logger.Info("the secrets keys have changed", "keys", k.cfg.Keys.IDs())
	}
}

// keysInUse returns the IDs of the keys that stored secrets are encrypted under. The cluster's key may not be among
// them, as after a start with the wrong file, and can then be replaced.
func (k *Keeper) keysInUse() (ids []string) {
	for _, secret := range k.route.Metadata.Latest().Secrets() {
		if !slices.Contains(ids, secret.KeyID) {
			ids = append(ids, secret.KeyID)
		}
	}
	return ids
}

// reseal proposes commands until nothing is left to do, or until it has to wait for a broker.
func (k *Keeper) reseal(ctx context.Context) error {
	node, keyID := k.route.Metadata, k.local().first()
	for node.IsLeader() && node.Latest().MaySealSecrets() {
		s := node.Latest()
		cmd, err := node.PlanReseal(s, keyID)
		if cmd == nil {
			return err
		}
		for _, b := range k.survey(ctx, s) {
			if b.first() != keyID {
				return nil // the status names the broker
			}
			cmd.Brokers = append(cmd.Brokers, b.broker)
		}
		res, err := node.Propose(ctx, cmd)
		if err != nil || res.Skipped > 0 {
			return err
		}
		k.route.Logger.Info("encrypted stored secrets", "key", keyID, "mirrors", len(cmd.Mirrors),
			"credentials", len(cmd.Credentials))
	}
	return nil
}

// keysOf is what a broker reports of its key file.
type keysOf struct {
	IDs []string
	// Error is why the file could not be read again.
	Error string

	broker   api.BrokerID
	answered bool
}

func (b keysOf) first() string {
	if len(b.IDs) == 0 {
		return ""
	}
	return b.IDs[0]
}

func (k *Keeper) local() keysOf {
	out := keysOf{IDs: k.cfg.Keys.IDs(), broker: k.route.ID, answered: true}
	if err := k.cfg.Keys.Err(); err != nil {
		out.Error = err.Error()
	}
	return out
}

// survey asks the brokers that need the key. They include bootstrap brokers that have yet to register.
func (k *Keeper) survey(ctx context.Context, s *metadata.State) []keysOf {
	ids := s.KeyHolders()
	for _, member := range k.route.Metadata.Servers() {
		if s.Brokers[member.Broker] == nil {
			ids = append(ids, member.Broker)
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	all := make([]keysOf, len(ids))
	var others []api.BrokerID
	for i, id := range ids {
		all[i].broker = id
		if id == k.route.ID {
			all[i] = k.local()
		} else if k.route.Alive(id) {
			others = append(others, id)
		}
	}
	for _, a := range peers.AskAll(ctx, k.route.Peers, methodKeys, others, k.route.CallTimeout, nil) {
		if a.Err == nil {
			a.Response.broker, a.Response.answered = a.Broker, true
			all[slices.Index(ids, a.Broker)] = a.Response
		}
	}
	return all
}
