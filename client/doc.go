// Package client is the Go client of Flotilla, over its gRPC API.
//
// A Client is the connection to a cluster. From it come producers, consumers and the administration; any number of
// them, and of goroutines, share it:
//
//	c, err := client.New([]string{"10.0.0.1:7070", "10.0.0.2:7070"})
//	defer c.Close()
//
// A secured cluster wants to know who its clients are: WithTLSDir takes the files that 'flotilla certs client' makes,
// and WithUser a password.
//
// # Producing
//
// A Producer gathers records into batches and keeps several of them under way. Its callback says when a record is on
// the disks of a quorum; Produce waits for that.
//
//	p, err := c.NewProducer(client.WithCompression(record.Zstd))
//	err = p.Produce(ctx, &client.Record{Topic: "orders", Key: []byte("42"), Value: value})
//	p.ProduceAsync(ctx, r, func(r *client.Record, err error) { ... })
//	err = p.Close(ctx)
//
// Records with the same key go to the same partition, the one that a Java producer would choose. Within a partition
// records are stored in the order in which they were produced, and, unless idempotence is switched off, once, whatever
// has to be repeated. Memory is bounded: a producer faster than the cluster is made to wait. Append stores a batch only
// if it gets the offset that the caller expects, which is compare-and-swap on a log.
//
// # Consuming
//
// A GroupConsumer shares the partitions of topics with the other members of its group, and begins where the group has
// committed. Consume commits only the records that its handler has finished:
//
//	g, err := c.NewGroupConsumer("billing", []string{"orders"})
//	defer g.Close(context.WithoutCancel(ctx))
//	err = g.Consume(ctx, func(ctx context.Context, r *client.Record) error { return bill(ctx, r.Value) })
//
// Poll returns batches instead. A Consumer has no group, and reads the partitions that it is told to, each from an
// offset, a time or an end of the log. Both fetch ahead, as far as a bound in bytes allows.
//
// # Queues
//
// Messages of a queue go to one worker each, until the work is done:
//
//	err := c.Queue("mails").Work(ctx, func(ctx context.Context, m *client.Message) error { return send(ctx, m.Value) })
//
// A Requester sends messages and waits for what workers reply.
//
// # Transactions
//
// A producer with a transactional ID writes to several partitions, and commits offsets of a group, so that all of it
// counts or nothing. A program that reads, computes and writes deals with each record exactly once that way: see
// Transaction.
//
// # Errors
//
// What a broker refuses comes as an *Error, in which there are a Code, whether a retry may help, and what the error is
// about. Codes work with errors.Is:
//
//	if errors.Is(err, client.CodeTopicAlreadyExists) { ... }
//
// The client repeats what may succeed later by itself: a call until its context or the request timeout ends, a record
// until its delivery timeout. Besides, there are ErrClosed, ErrDeliveryTimeout, ErrOutcomeUnknown and ErrBufferFull.
package client
