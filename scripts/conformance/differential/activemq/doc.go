// Package activemq compares Flotilla with ActiveMQ Classic, through OpenWire, AMQP 1.0 and STOMP.
//
// A scenario mixes connections of four clients: activemq-client and Qpid JMS, which run in Clients.java and only with
// -real, and go-amqp and STOMP, which run in Go. session_test.go describes the verbs. Broker.java starts ActiveMQ.
package activemq
