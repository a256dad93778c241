// Package pubsub lets the clients of Google Pub/Sub use topics and subscriptions to them.
//
//	server.go               connections, and how calls come in
//	names.go, errors.go     the names of resources, and the table of errors
//	topics.go, publish.go   the Publisher service, and what a message is in the log
//	subscriptions.go        what a subscription is here
//	pull.go                 messages by single calls, and what clients say of them
//	stream.go               messages by a stream, with flow control
//	large.go, ackerrors.go  messages and errors that may exceed the limits of a client
//	rest.go                 what the REST API needs besides package grpcdoor
//	push.go                 messages to endpoints by HTTP
//	seek.go                 going back to a time or a snapshot
//
// docs/reference/pubsub.md says what is like Google's service, and what is not.
package pubsub
