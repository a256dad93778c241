package pulsar

// The moves in this file end a scenario. Clients close first, because a server enforces a policy at a time of its own.

// readAll uses a subscription that acknowledges nothing. Pulsar estimates a partial backlog from the average size of an
// entry, and may not expire all of a backlog with gaps in one check.
func (g *generator) readAll() {
	label := g.label("c")
	g.step("consumer", label, g.topic, "slow", "from=earliest", g.encryption, g.schema, g.broker())
	g.step("close", label)
}

// expire sets a TTL that all messages have exceeded. Pulsar applies it at once, and then only once a minute.
func (g *generator) expire() {
	g.closeAll()
	g.readAll()
	g.step("wait", "2s")
	if g.oneIn(2) {
		g.step("namespace", "POST", "messageTTL", "body=1", g.broker())
	} else {
		g.step("topic", "POST", g.topic+"/messageTTL", "query=messageTTL=1", g.broker())
	}
	g.step("wait", "1500ms")
	g.readAll()
	g.openReader()
}

// exceedQuota passes a size limit by far, because the servers store a message with different sizes.
func (g *generator) exceedQuota() {
	g.closeAll()
	g.readAll()
	first := g.produce()
	g.step("send", first, g.label("m"), "size=400000")
	g.step("close", first)
	verb, path := g.quotaPath()
	policy := g.pick("producer_exception", "producer_request_hold")
	g.step(verb, "POST", path, "body={'limitSize':200000,'limitTime':-1,'policy':'"+policy+"'}", g.broker())
	g.step("wait", "1500ms")
	g.produce()
	if g.oneIn(2) || g.deadLetters { // retry leaves subscriptions of its own
		g.step(verb, "DELETE", path, g.broker())
	} else {
		for _, name := range append([]string{"slow"}, g.subscriptions...) {
			g.step("topic", "POST", g.topic+subscriptionPath(name)+"/skip_all", g.broker())
		}
	}
	g.step("wait", "1500ms")
	g.produce()
}

// exceedAgeQuota sets a limit on the age of the backlog that all messages have exceeded.
func (g *generator) exceedAgeQuota() {
	const byAge = "query=backlogQuotaType=message_age"
	g.closeAll()
	g.readAll()
	first := g.produce()
	g.step("send", first, g.label("m"))
	g.step("close", first)
	verb, path := g.quotaPath()
	policy := g.pick("producer_exception", "producer_request_hold", "consumer_backlog_eviction")
	g.step(verb, "POST", path, byAge, "body={'limitSize':-1,'limitTime':1,'policy':'"+policy+"'}", g.broker())
	g.step("wait", "4s")
	g.produce()
	g.readAll()
	g.step(verb, "DELETE", path, byAge, g.broker())
	g.step("wait", "1500ms")
	g.produce()
}

// produce opens a producer of the first partition.
func (g *generator) produce() (label string) {
	label = g.label("p")
	g.step("producer", label, g.part(), g.encryption, g.schema, g.broker())
	return label
}

// quotaPath addresses the quotas of the namespace or of the topic.
func (g *generator) quotaPath() (verb, path string) {
	if g.oneIn(2) {
		return "topic", g.topic + "/backlogQuota"
	}
	return "namespace", "backlogQuota"
}
