// Package e2e holds the end-to-end tests: real brokers in one process (package brokertest), used through their
// listeners. A file's name begins with its subject:
//
//	cluster      membership, restarts, readiness, panics
//	records      produce, fetch, compaction, transactions
//	groups       consumer groups
//	queues       delivery, dead letters, purges
//	storage      corruption and repair
//	limits       invalid input, full disks, wrong clocks
//	security     TLS, logins, ACLs, quotas, audit log
//	monitoring   metrics, traces, console
//	upgrade      feature levels and stored formats
//	kafka, sqs, pubsub
package e2e
