package console

var queueActions = []action{
	{
		Name: "create-queue", Group: "Queues", Title: "Create a queue", Button: "Create",
		Does: "queue create", plan: planQueue, run: runQueue,
		About: "Delivers each message to one worker at a time until it is acknowledged. Failed messages go to the " +
			"dead-letter queue, QUEUE" + deadSuffix + ".",
		Fields: []field{
			queueField, {Name: "partitions", Label: "Partitions", Kind: "number", Optional: true,
				Hint: "Empty: the cluster's default."},
			{Name: "lock", Label: "Lock duration", Kind: "text", Optional: true,
				Hint: "Unacknowledged messages are redelivered after this time, such as 90s or 10m. Empty: 30s."},
			{Name: "deliveries", Label: "Deliveries", Kind: "number", Optional: true,
				Hint: "Delivery attempts before a message is dead-lettered. Empty: 5."},
		},
	},
	{
		Name: "purge-queue", Group: "Queues", Title: "Purge a queue", Button: "Purge queue", Danger: true,
		Does: "queue purge", plan: planPurge, run: runPurge,
		About:  "Stops delivery of all current messages. They stay in the log, where consumers can read them.",
		Fields: []field{queueField},
	},
	{
		Name: "redrive", Group: "Queues", Title: "Redrive dead letters", Button: "Redrive",
		Does: "queue redrive", plan: planRedrive, run: runRedrive,
		About: "Moves messages from a dead-letter queue back to their source queues, or to another topic.",
		Fields: []field{
			queueField,
			{Name: "messages", Label: "Messages", Kind: "text", Optional: true,
				Hint: "PARTITION@OFFSET, such as 0@17, with commas between them. Empty: all messages."},
			{Name: "to", Label: "Destination", Kind: "text", Optional: true,
				Hint: "A queue or topic that gets the messages. Empty: each goes to its source queue."},
			{Name: "allow", Label: "Further allowed sources", Kind: "text", Optional: true,
				Hint: "Topics that messages may return to although their settings do not name this queue."},
		},
	},
}
