package amqp

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func (ch *channel) declareExchange(r *mq.Reader) error {
	_, name, kind, flags, arguments := r.Uint16(), ch.name(r.Short()), r.Short(), bits(r.Uint8()), r.Table()
	if r.Err != nil {
		return r.Err
	}
	_, err := invoke(ch.conn, mq.OpDeclareExchange, mq.Topology.DeclareExchange, mq.DeclareExchange{
		Passive: flags.has(0), Exchange: mq.Exchange{
			Name: name, Type: kind, Durable: flags.has(1), AutoDelete: flags.has(2), Internal: flags.has(3),
			Arguments: arguments,
		}})
	return ch.reply(err, flags.has(4), ch.method(exchangeDeclareOK))
}

func (ch *channel) deleteExchange(r *mq.Reader) error {
	_, name, flags := r.Uint16(), ch.name(r.Short()), bits(r.Uint8())
	if r.Err != nil {
		return r.Err
	}
	_, err := invoke(ch.conn, mq.OpDeleteExchange, mq.Topology.DeleteExchange,
		mq.DeleteExchange{Name: name, IfUnused: flags.has(0)})
	return ch.reply(err, flags.has(1), ch.method(exchangeDeleteOK))
}

func (ch *channel) bindExchange(r *mq.Reader) error   { return ch.alterBinding(r, exchangeBindOK) }
func (ch *channel) unbindExchange(r *mq.Reader) error { return ch.alterBinding(r, exchangeUnbindOK) }
func (ch *channel) bindQueue(r *mq.Reader) error      { return ch.alterBinding(r, queueBindOK) }
func (ch *channel) unbindQueue(r *mq.Reader) error    { return ch.alterBinding(r, queueUnbindOK) }

// alterBinding handles four methods with the same arguments, except that queue.unbind lacks no-wait.
func (ch *channel) alterBinding(r *mq.Reader, answer method) error {
	_, destination, source, key := r.Uint16(), ch.name(r.Short()), ch.name(r.Short()), r.Short()
	noWait := answer != queueUnbindOK && bits(r.Uint8()).has(0)
	arguments, toExchange := r.Table(), answer.class() == exchangeBind.class()
	err := r.Err
	if !toExchange && destination.Name == "" {
		destination, err = ch.queueName(r, "")
		key = cmp.Or(key, destination.Name)
	}
	if err != nil {
		return err
	}
	_, err = invoke(ch.conn, mq.OpAlterBinding, mq.Topology.AlterBinding, mq.AlterBinding{
		Delete: answer == queueUnbindOK || answer == exchangeUnbindOK, Owner: ch.conn.owner, Binding: mq.Binding{
			VHost: source.VHost, Source: source.Name, Destination: destination.Name, ToExchange: toExchange, Key: key,
			Arguments: arguments,
		}})
	return ch.reply(err, noWait, ch.method(answer))
}
