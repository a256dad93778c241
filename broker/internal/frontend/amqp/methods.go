package amqp

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// method is a class ID and a method ID, as they begin a method frame.
type method uint32

const (
	connectionStart          method = 10<<16 | 10
	connectionStartOK        method = 10<<16 | 11
	connectionTune           method = 10<<16 | 30
	connectionTuneOK         method = 10<<16 | 31
	connectionOpen           method = 10<<16 | 40
	connectionOpenOK         method = 10<<16 | 41
	connectionClose          method = 10<<16 | 50
	connectionCloseOK        method = 10<<16 | 51
	connectionBlocked        method = 10<<16 | 60
	connectionUnblocked      method = 10<<16 | 61
	connectionUpdateSecret   method = 10<<16 | 70
	connectionUpdateSecretOK method = 10<<16 | 71

	channelOpen    method = 20<<16 | 10
	channelOpenOK  method = 20<<16 | 11
	channelFlow    method = 20<<16 | 20
	channelFlowOK  method = 20<<16 | 21
	channelClose   method = 20<<16 | 40
	channelCloseOK method = 20<<16 | 41

	accessRequest   method = 30<<16 | 10
	accessRequestOK method = 30<<16 | 11

	exchangeDeclare   method = 40<<16 | 10
	exchangeDeclareOK method = 40<<16 | 11
	exchangeDelete    method = 40<<16 | 20
	exchangeDeleteOK  method = 40<<16 | 21
	exchangeBind      method = 40<<16 | 30
	exchangeBindOK    method = 40<<16 | 31
	exchangeUnbind    method = 40<<16 | 40
	exchangeUnbindOK  method = 40<<16 | 51

	queueDeclare   method = 50<<16 | 10
	queueDeclareOK method = 50<<16 | 11
	queueBind      method = 50<<16 | 20
	queueBindOK    method = 50<<16 | 21
	queuePurge     method = 50<<16 | 30
	queuePurgeOK   method = 50<<16 | 31
	queueDelete    method = 50<<16 | 40
	queueDeleteOK  method = 50<<16 | 41
	queueUnbind    method = 50<<16 | 50
	queueUnbindOK  method = 50<<16 | 51

	basicQos          method = 60<<16 | 10
	basicQosOK        method = 60<<16 | 11
	basicConsume      method = 60<<16 | 20
	basicConsumeOK    method = 60<<16 | 21
	basicCancel       method = 60<<16 | 30
	basicCancelOK     method = 60<<16 | 31
	basicPublish      method = 60<<16 | 40
	basicReturn       method = 60<<16 | 50
	basicDeliver      method = 60<<16 | 60
	basicGet          method = 60<<16 | 70
	basicGetOK        method = 60<<16 | 71
	basicGetEmpty     method = 60<<16 | 72
	basicAck          method = 60<<16 | 80
	basicReject       method = 60<<16 | 90
	basicRecoverAsync method = 60<<16 | 100
	basicRecover      method = 60<<16 | 110
	basicRecoverOK    method = 60<<16 | 111
	basicNack         method = 60<<16 | 120

	confirmSelect   method = 85<<16 | 10
	confirmSelectOK method = 85<<16 | 11

	txSelect     method = 90<<16 | 10
	txSelectOK   method = 90<<16 | 11
	txCommit     method = 90<<16 | 20
	txCommitOK   method = 90<<16 | 21
	txRollback   method = 90<<16 | 30
	txRollbackOK method = 90<<16 | 31
)

func (m method) class() uint16 { return uint16(m >> 16) }

func (m method) String() string { return fmt.Sprintf("%d.%d", m.class(), uint16(m)) }

// requests are the methods of an open channel, other than those that are sent for each message. A handler reads all
// arguments, and returns the reader's error before it acts. The names are metric labels.
var requests = map[method]struct {
	name   string
	handle func(*channel, *mq.Reader) error
}{
	channelFlow:       {"channel.flow", (*channel).flow},
	channelClose:      {"channel.close", (*channel).close},
	accessRequest:     {"access.request", (*channel).requestAccess},
	exchangeDeclare:   {"exchange.declare", (*channel).declareExchange},
	exchangeDelete:    {"exchange.delete", (*channel).deleteExchange},
	exchangeBind:      {"exchange.bind", (*channel).bindExchange},
	exchangeUnbind:    {"exchange.unbind", (*channel).unbindExchange},
	queueDeclare:      {"queue.declare", (*channel).declareQueue},
	queueBind:         {"queue.bind", (*channel).bindQueue},
	queueUnbind:       {"queue.unbind", (*channel).unbindQueue},
	queuePurge:        {"queue.purge", (*channel).purgeQueue},
	queueDelete:       {"queue.delete", (*channel).deleteQueue},
	basicQos:          {"basic.qos", (*channel).qos},
	basicConsume:      {"basic.consume", (*channel).consume},
	basicCancel:       {"basic.cancel", (*channel).cancel},
	basicGet:          {"basic.get", (*channel).get},
	basicRecoverAsync: {"basic.recover-async", (*channel).recoverAsync},
	basicRecover:      {"basic.recover", (*channel).recoverSync},
	confirmSelect:     {"confirm.select", (*channel).selectConfirms},
	txSelect:          {"tx.select", (*channel).selectTx},
	txCommit:          {"tx.commit", (*channel).commit},
	txRollback:        {"tx.rollback", (*channel).rollback},
}
