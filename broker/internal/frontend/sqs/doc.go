// Package sqs lets the SDKs of Amazon SQS use queues. It speaks both of their protocols, JSON 1.0 and Query, over one
// table of actions.
//
//	server.go                  connections, and who is calling
//	body.go                    the memory that requests take
//	actions.go                 the table of actions
//	json.go, form.go, xml.go   how requests and answers are written in the two protocols
//	errors.go                  the table of errors
//	queues.go, attributes.go   actions on queues, and what their attributes are here
//	messages.go, message.go    actions on messages, and what a message is in the log
//
// docs/reference/sqs.md says what is like SQS, and what is not.
package sqs
