package applications

import (
	"fmt"
	"slices"
	"strings"
)

// These settings change a client's requests, but not what the application sees. See script.vary for the format.
var (
	producerSettings = map[string][]string{
		"java": {
			"linger.ms=0|50", "max.request.size=100000", "request.timeout.ms=20000", "client.id=orders",
			"metadata.max.age.ms=500", "enable.metrics.push=false", "metadata.recovery.strategy=none",
		},
		"confluent": {
			"linger.ms=0|50", "message.max.bytes=100000", "request.timeout.ms=20000", "client.id=orders",
			"topic.metadata.refresh.interval.ms=2000", "enable.metrics.push=false", "topic.metadata.refresh.sparse=false",
			"allow.auto.create.topics=false",
		},
	}
	consumerSettings = map[string][]string{
		"java": {
			"fetch.min.bytes=0|100000", "fetch.max.bytes=1|20000", "max.partition.fetch.bytes=1|20000",
			"fetch.max.wait.ms=200", "max.poll.records=1|3", "max.poll.interval.ms=100000", "client.rack=east",
			"allow.auto.create.topics=false", "auto.offset.reset=by_duration:P5D", "enable.auto.commit=true",
			"exclude.internal.topics=false",
		},
		"confluent": {
			"fetch.min.bytes=100000", "fetch.max.bytes=1000000", "max.partition.fetch.bytes=1000|20000",
			"fetch.wait.max.ms=200", "max.poll.interval.ms=100000", "client.rack=east", "allow.auto.create.topics=true",
			"enable.auto.commit=true", "check.crcs=true",
		},
	}
	shareSettings = []string{
		"share.acknowledgement.mode=explicit", "share.acquire.mode=record_limit", "max.poll.records=1|3",
		"fetch.min.bytes=100000", "fetch.max.bytes=20000", "fetch.max.wait.ms=200", "client.rack=east",
	}
	javaAssignors = map[string]string{
		"range": "Range", "roundrobin": "RoundRobin", "sticky": "Sticky", "cooperative-sticky": "CooperativeSticky",
	}
)

// pipeline generates a program in which producers and the members of a group keep running.
type pipeline struct {
	*script
	partitions int
	// refuses is set if the topic refuses some records. moves is set if leaders move, and kills if one dies.
	refuses, moves, kills bool

	producers     []string
	transactional string // the name of the one producer that is

	protocol  string // classic, consumer, both or share
	assignor  string // of the classic protocol
	isolation string
	static    bool
	busy      bool // whether members come and go while the group has records to read
	members   []string
}

func (s *script) pipeline() {
	p := &pipeline{
		script: s, partitions: 1 + s.random.IntN(3), refuses: s.oneIn(3), moves: s.oneIn(2), kills: s.oneIn(20),
		protocol:  s.pick("classic", "classic", "consumer", "consumer", "both", "share"),
		assignor:  s.pick("range", "roundrobin", "sticky", "cooperative-sticky"),
		isolation: s.pick("read_committed", "read_uncommitted"), static: s.oneIn(4), busy: s.oneIn(3),
	}
	settings := s.topicSettings()
	if p.refuses {
		settings = []string{"max.message.bytes=50000", "cleanup.policy=compact", "message.timestamp.after.max.ms=3600000"}
	}
	switch p.protocol {
	case "both": // Kafka does not convert a group whose assignor has data of its own.
		p.assignor = "range"
	case "share": // Whether an acknowledgement reaches the old leader is a matter of timing.
		p.moves, p.kills, p.static = false, false, false
	}
	s.add("topic", append([]string{fmt.Sprint(p.partitions)}, settings...)...)
	for range 3 + s.random.IntN(4) {
		if s.oneIn(2) {
			p.produce(false)
		} else {
			p.changeMembers()
		}
	}
	if len(p.members) == 0 {
		p.join()
	}
	p.produce(p.kills)
	p.drain()
}

func (p *pipeline) newProducer() {
	library, name := p.pick("java", "java", "confluent"), fmt.Sprint("p", len(p.steps))
	words := append([]string{library, name}, p.vary(producerSettings[library]...)...)
	switch {
	case !p.refuses:
		words = append(words, p.vary("compression.type=gzip|snappy|lz4|zstd", "batch.size=1|500|40000")...)
	case library == "java": // A refusal fails its whole batch, so each record gets its own.
		words = append(words, "batch.size=1")
	default:
		words = append(words, "batch.num.messages=1")
	}
	switch kind := p.random.IntN(3); {
	case kind == 0 && p.transactional == "":
		p.transactional = name
		words = append(append(words, "transactional.id=$t"), p.vary("transaction.timeout.ms=300000")...)
	case kind == 1 && !p.moves && !p.kills: // A retry without idempotence can repeat and reorder records.
		acks := p.pick("0", "1", "all")
		if p.refuses {
			acks = p.pick("1", "all")
		}
		words = append(words, "enable.idempotence=false", "acks="+acks)
	default:
		words = append(words, "enable.idempotence=true")
	}
	p.add("producer", append(words, p.vary("max.in.flight.requests.per.connection=1|2|5")...)...)
	p.producers = append(p.producers, name)
}

func (p *pipeline) produce(kill bool) {
	if len(p.producers) == 0 || p.oneIn(2) {
		p.newProducer()
	}
	name := p.pick(p.producers...)
	if name == p.transactional {
		p.add("begin", name)
	}
	p.maybeMove()
	p.send(name)
	p.maybeMove()
	if kill {
		p.add("kill", p.pick("group", "transaction", "0", p.below(p.partitions)))
	}
	p.send(name)
	p.add("flush", name)
	if name == p.transactional {
		p.maybeMove()
		p.add("end", name, p.pick("commit", "commit", "abort"))
	}
}

func (p *pipeline) maybeMove() {
	if p.moves && !p.kills && p.oneIn(3) {
		p.add("move", p.below(p.partitions))
	}
}

func (p *pipeline) send(name string) {
	shapes := p.shapes(p.partitions, "", "", "h", "k", "t", "e")
	if p.refuses {
		shapes = p.shapes(p.partitions, "", "h")
	}
	// A refusal in a transaction fails whichever other records are still unsent.
	if p.refuses && name != p.transactional {
		position := p.random.IntN(len(shapes)) * p.random.IntN(2)
		shapes[position] += p.pick("", "L", "k", "f")
	}
	p.add("send", name, strings.Join(shapes, ","), "size="+p.pick("100", "2000", "17000"))
}

func (p *pipeline) changeMembers() {
	if len(p.members) > 0 && !p.busy {
		p.drain()
	}
	switch {
	case len(p.members) == 0 || len(p.members) < p.partitions && !p.oneIn(4):
		p.join()
	case p.static: // The group would wait for the session timeout of one that leaves.
		p.add("restart", p.pick(p.members...))
	default:
		i := p.random.IntN(len(p.members))
		p.add("leave", p.members[i])
		p.members = slices.Delete(p.members, i, i+1)
	}
}

func (p *pipeline) drain() {
	if p.busy || p.kills {
		p.add("drain", "distinct")
	} else {
		p.add("drain")
	}
}

func (p *pipeline) join() {
	name := fmt.Sprint("m", len(p.steps))
	p.members = append(p.members, name)
	if p.protocol == "share" {
		p.add("join", append([]string{"java", name, "share"}, p.vary(shareSettings...)...)...)
		return
	}
	var words []string
	library := p.pick("java", "java", "confluent")
	if p.protocol == "consumer" || p.protocol == "both" && p.oneIn(2) {
		words = []string{library, name, p.pick("name", "name", "pattern", "broker-pattern"), "group.protocol=consumer"}
		words = append(words, p.vary("group.remote.assignor=range|uniform")...)
	} else {
		assignor := p.assignor
		if library == "java" || assignor == "sticky" {
			library = "java"
			assignor = "org.apache.kafka.clients.consumer." + javaAssignors[assignor] + "Assignor"
		}
		words = []string{library, name, p.pick("name", "name", "pattern"), "partition.assignment.strategy=" + assignor}
		words = append(append(words, "heartbeat.interval.ms=300"), p.vary("session.timeout.ms=30000")...)
	}
	if p.static {
		words = append(words, "group.instance.id="+name)
	}
	words = append(words, "isolation.level="+p.isolation, "auto.commit.interval.ms=300")
	p.add("join", append(words, p.vary(consumerSettings[library]...)...)...)
}
