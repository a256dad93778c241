package kafka

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// generator makes a scenario on the topics t and u.
type generator struct {
	*rand.Rand
	steps  []harness.Step
	values int // how many records have been written
}

// generate makes a scenario about one area. Each area mixes in steps of the others.
func generate(random *rand.Rand) harness.Scenario {
	g := &generator{Rand: random}
	g.bindNames()
	next := harness.Pick(random, g.settings, g.logs, g.logs, g.classicGroups, g.consumerGroups, g.transactions,
		g.transactions, g.shareGroups, g.streamsGroups, g.migration, g.patterns, g.access, g.credentials,
		g.authorization, g.authorization, g.compaction)()
	for length := 15 + g.IntN(26); len(g.steps) < length; {
		next()
	}
	return harness.Scenario{Steps: g.steps}
}

func (g *generator) add(verb string, words ...string) {
	g.steps = append(g.steps, harness.NewStep(verb, words...))
}

func (g *generator) pick(words ...string) string { return harness.Pick(g.Rand, words...) }

// maybe returns one of the words in one of n calls.
func (g *generator) maybe(n int, words ...string) string {
	return harness.Sometimes(g.Rand, n, g.pick(words...))
}

// version sometimes selects an older version of a request.
func (g *generator) version(lowest, highest int) string {
	return g.maybe(4, fmt.Sprint("Version=", lowest+g.IntN(highest-lowest+1)))
}

func (g *generator) partition() string { return g.pick("t", "t", "t", "t", "t/1", "u") }

func (g *generator) position() string { return fmt.Sprint(g.partition(), "@", g.IntN(6)) }

// records returns one to three records, with keys in most batches.
func (g *generator) records() []string {
	var words []string
	keyed := g.IntN(6) > 0
	for range 1 + g.IntN(3) {
		g.values++
		value := fmt.Sprint(g.pick("v", "v", "v", "*40"), g.values%10)
		word := fmt.Sprint(g.pick(value, value, value, value, "null", ""), "@t", g.IntN(50))
		if keyed {
			word = g.pick("k:", "k:", "l:", ":") + word
		}
		words = append(words, word)
	}
	return words
}

func (g *generator) produce(partition string, options ...string) {
	g.add("produce", slices.Concat([]string{partition}, g.records(), g.headers(), options)...)
}

// headers returns up to three headers. Keys can repeat or be empty, and values can be empty or null.
func (g *generator) headers() (options []string) {
	for range max(g.IntN(7)-3, 0) {
		options = append(options, "header="+g.pick("h", "h", "", g.text(idCharacters))+":"+g.pick("v", "", "null", "*200"))
	}
	return options
}

// topicSettings has values that are in the range of both servers (see setting-ranges), and that remove no record within
// a scenario. The last value of each is invalid.
var topicSettings = [][]string{
	{"cleanup.policy", "compact", "delete", "compact,delete", "", "other"},
	{"compression.type", "producer", "uncompressed", "gzip", "snappy", "lz4", "zstd", "brotli"},
	{"message.timestamp.type", "CreateTime", "LogAppendTime", "other"},
	{"max.message.bytes", "1048588", "100000", "-1"},
	{"message.timestamp.before.max.ms", "60000", "3600000", "-1"},
	{"message.timestamp.after.max.ms", "0", "3600000", "-1"},
	{"retention.ms", "-1", "3600000", "+7200000", "-2"},
	{"retention.bytes", "-1", "100000000", "x"},
	{"compression.gzip.level", "-1", "1", "9", "10"},
	{"compression.lz4.level", "1", "17", "18"},
	{"compression.zstd.level", "-5", "22", "23"},
	{"delete.retention.ms", "0", "1000", "-1"},
	{"errors.deadletterqueue.group.enable", "true", "False", "x"},
	{"file.delete.delay.ms", "0", "1000", "-1"},
	{"flush.messages", "1", "1000", "0"},
	{"flush.ms", "0", "1000", "-1"},
	{"follower.replication.throttled.replicas", "*", "0:1", "", "x"},
	{"leader.replication.throttled.replicas", "*", "0:1, 1:1", "x"},
	{"index.interval.bytes", "0", "8192", "-1"},
	{"local.retention.bytes", "-2", "-1", "1000000", "-3"},
	{"local.retention.ms", "-2", "-1", "3600000", "-3"},
	{"max.compaction.lag.ms", "3600000", "86400000", "0"},
	{"max.decompressed.message.bytes", "100000000", "0"},
	{"min.cleanable.dirty.ratio", "0", "0.75", "1", "2"},
	{"min.compaction.lag.ms", "0", "7200000", "-1"},
	{"min.insync.replicas", "1", "0"},
	{"preallocate", "false", "FALSE", "x"},
	{"remote.copy.lag.bytes", "-1", "0", "-2"},
	{"remote.copy.lag.ms", "-1", "0", "-2"},
	{"remote.log.copy.disable", "true", "false", "x"},
	{"remote.log.delete.on.disable", "true", "false", "x"},
	{"remote.storage.enable", "false", "x"},
	{"segment.bytes", "1048576", "1073741824", "1"},
	{"segment.index.bytes", "1024", "3"},
	{"segment.jitter.ms", "0", "1000", "-1"},
	{"segment.ms", "3600000", "86400000", "0"},
	{"unclean.leader.election.enable", "false", "x"},
}

// recordSettings is how many of topicSettings, from the first, change what happens to a batch.
const recordSettings = 4

// setting returns one of the first n settings with a valid value.
func (g *generator) setting(n int) string {
	s := topicSettings[g.IntN(n)]
	return s[0] + "=" + g.pick(s[1:len(s)-1]...)
}

func (g *generator) settings() (next func()) {
	all := len(topicSettings)
	g.add("create", "t", g.setting(all), g.setting(all))
	return func() {
		s := harness.Pick(g.Rand, topicSettings...)
		validate := g.maybe(6, "ValidateOnly=true")
		switch g.IntN(12) {
		case 0, 1, 2:
			g.add("alter", "topic", "t", g.setting(all), g.maybe(2, g.setting(all)), validate)
		case 3:
			g.add("replace", "topic", "t", g.setting(all), g.maybe(2, g.setting(all)), validate, g.version(0, 2))
		case 4:
			g.add(g.pick("alter", "replace"), "topic", "t", g.setting(all), s[0]+"="+s[len(s)-1], validate)
		case 5:
			g.add("alter", "topic", "t", "delete:"+s[0]+"=null", g.maybe(2, g.setting(all)))
		case 6:
			g.add("alter", "topic", "t", g.pick("append:", "subtract:")+"cleanup.policy="+g.pick("compact", "delete"))
		case 7:
			g.add("create", "u", g.setting(all), g.maybe(2, g.setting(all), s[0]+"="+s[len(s)-1]), validate,
				g.maybe(5, "NumPartitions=0", "NumPartitions=2"), g.version(2, 7))
		case 8:
			g.add("delete", "u", g.pick("id=true", g.version(1, 6)))
		case 9:
			g.add("alter", "group", "g", g.groupSetting(), g.maybe(2, g.groupSetting()), validate)
		case 10:
			g.add(g.pick("metadata", "partitions"), "t", "u")
			g.add("metadata", "t", "u", "id=true", g.maybe(2, "Topic="))
		default:
			g.add("produce", "t", "k:a", g.maybe(2, "k:b@t9"))
		}
	}
}

func (g *generator) groupSetting() string {
	return g.pick("consumer.session.timeout.ms=50000", "consumer.heartbeat.interval.ms=15000",
		"consumer.assignment.interval.ms=100", "share.auto.offset.reset=by_duration:PT5M", "share.auto.offset.reset=x",
		"share.delivery.count.limit=3", "share.heartbeat.interval.ms=7000", "share.session.timeout.ms=60000",
		"share.isolation.level=read_committed", "share.partition.max.record.locks=200",
		"share.record.lock.duration.ms=20000", "share.renew.acknowledge.enable=False", "delete:share.auto.offset.reset=null")
}

func (g *generator) codec() string {
	return g.maybe(3, "codec=gzip", "codec=snappy", "codec=lz4", "codec=zstd")
}

// read fetches records, or looks up an offset by one of the timestamps.
func (g *generator) read(timestamps ...string) {
	isolation := g.maybe(2, "IsolationLevel=1")
	if g.IntN(4) == 0 {
		g.add("fetch", g.position(), isolation, "session=true")
		return
	}
	if g.IntN(3) > 0 {
		g.add("fetch", g.position(), isolation, g.version(4, 17), g.maybe(5, "PartitionMaxBytes=1", "MaxBytes=1", "epoch=1"))
		return
	}
	g.add("offset", g.partition(), g.pick(timestamps...), isolation, g.version(1, 10))
}

// reshape creates, re-creates or grows a topic. deleted adds the steps between a deletion and the creation.
func (g *generator) reshape(deleted func()) {
	switch topic := g.pick("t", "u"); g.IntN(3) {
	case 0:
		g.add("grow", topic, "Count=2")
	case 1:
		g.add("create", "u")
	default:
		g.add("delete", topic)
		deleted()
		g.add("create", topic, g.maybe(2, "NumPartitions=2"))
	}
}

func (g *generator) offsets(member string) {
	switch g.IntN(8) {
	case 0, 1, 2:
		g.add("commit", "g", g.position(), member, g.maybe(3, "metadata=m", "LeaderEpoch=0"))
	case 3, 4:
		g.add("committed", "g", g.maybe(2, g.partition()), g.maybe(2, "RequireStable=true"), g.version(2, 9))
	case 5:
		g.add("uncommit", "g", g.partition())
	case 6:
		g.add("init", "o", "x")
		g.add("txn-commit", "o", "g", g.position(), member, g.maybe(3, "metadata=m"+g.text(idCharacters)))
		g.add("end", "o", g.pick("commit", "abort"))
		g.add("committed", "g")
	default:
		g.add(g.pick("groups", "delete-group", "coordinator"), "g")
	}
}

func (g *generator) logs() (next func()) {
	g.add("create", "t", g.maybe(2, "NumPartitions=2"),
		g.maybe(2, g.setting(recordSettings), g.setting(recordSettings), "message.timestamp.type=LogAppendTime"))
	return func() {
		switch g.IntN(15) {
		case 0, 1, 2, 3:
			g.produce(g.partition(), g.codec(), g.maybe(4, "Acks=1", "fault=crc"),
				g.version(3, 12))
		case 4, 5, 6, 7:
			g.read("-1", "-2", "-4", "-5", "0", "t10", "t30", "t49")
		case 8:
			g.add("alter", "topic", "t", g.setting(recordSettings))
		case 9:
			g.add("trim", g.partition(), fmt.Sprint(g.IntN(6)-1))
		case 10:
			g.reshape(func() {})
		case 11:
			g.offsets("")
		case 12:
			g.add("epoch-end", g.partition(), "epoch=0")
		default: // a new producer, since a batch behind a refused one is not alike (see unknown-producer)
			partition := g.partition()
			g.add("init", "p")
			g.add("produce", partition, "k:first", "by=p")
			g.produce(partition, "by=p", g.codec(), g.maybe(2, "skip=1", "epoch=1"))
			g.add("produce", partition, "k:last", "by=p")
		}
	}
}

// classicGroups has at most two members at a time. With more, Kafka picks the next leader by the hash of random IDs.
func (g *generator) classicGroups() (next func()) {
	g.add("create", "t", "NumPartitions=2")
	names, takeovers := []string{"a", "b"}, 0
	instances := []string{g.maybe(2, "instance=i"), g.maybe(2, "instance=j")}
	g.add("commit", "g", "t@0") // see unknown-group
	return func() {
		i := g.IntN(2)
		name := names[i]
		switch g.IntN(14) {
		case 0, 1, 2, 3:
			g.add("join", "g", name, "t", instances[i], g.maybe(6, "protocols=range,sticky"), g.version(5, 9))
		case 4, 5, 6:
			g.add("sync", "g", name, g.maybe(8, "generation=1", "generation=-1"), g.version(3, 5))
		case 7:
			g.add("heartbeat", "g", name, g.maybe(4, "generation=1"), g.version(0, 4))
		case 8:
			g.add("leave", "g", name, g.version(0, 5))
		case 9:
			if instances[i] != "" {
				takeovers++
				names[i] = fmt.Sprint(name[:1], takeovers)
				g.add("join", "g", names[i], "t", instances[i], g.version(5, 9))
				g.add(g.pick("heartbeat", "sync"), "g", name)
			}
		case 10:
			g.add("describe", "g", g.version(0, 6))
		default:
			g.offsets(g.maybe(1, "as="+name, "as="+name, ""))
		}
	}
}

// consumerGroups uses the range assignor (see uniform-assignor).
func (g *generator) consumerGroups() (next func()) {
	g.add("create", "t", g.pick("NumPartitions=2", "NumPartitions=3"))
	instances := map[string]string{"a": g.maybe(3, "instance=i"), "b": g.maybe(3, "instance=j")}
	g.add("beat", "g", "a", "t", instances["a"])
	return func() {
		name := g.pick("a", "b")
		switch g.IntN(14) {
		case 0, 1, 2:
			g.add("beat", "g", name, "t", g.maybe(3, "u"), instances[name])
		case 3, 4, 5, 6:
			g.add("beat", "g", name, instances[name], g.maybe(8, "keep=true", "generation=100"))
		case 7:
			g.add("beat", "g", name, instances[name], g.pick("MemberEpoch=-1", "MemberEpoch=-1", "MemberEpoch=-2"))
			other := map[string]string{"a": "b", "b": "a"}[name]
			g.add("beat", "g", other, instances[other]) // see eager-assignment
			g.add("beat", "g", other, "t", instances[other])
		case 8, 9:
			g.add("describe-consumers", "g")
		case 10:
			g.reshape(func() { // see recreated-topic
				for _, name := range []string{"a", "a", "b", "b"} {
					g.add("beat", "g", name, "t", instances[name])
				}
			})
			g.add("beat", "g", "a", instances["a"]) // see eager-assignment
			g.add("beat", "g", "a", "t", instances["a"])
		case 11:
			g.add("committed", "g", "as="+name, g.maybe(3, "generation=100")) // see group-epoch
		default:
			g.offsets(g.maybe(1, "as="+name, "as="+name, ""))
		}
	}
}

// migration has a classic member stay in a group that a member of the consumer protocol joins.
func (g *generator) migration() (next func()) {
	g.add("create", "t", "NumPartitions=2")
	instance := g.maybe(3, "instance=i")
	g.add("join", "g", "a", "t", instance)
	g.add("sync", "g", "a")
	g.add("beat", "g", "b", "t")
	return func() {
		switch g.IntN(7) {
		case 0:
			g.add("join", "g", "a", "t", instance)
			g.add("sync", "g", "a")
		case 1:
			g.add("heartbeat", "g", "a")
		case 2, 3:
			g.add("beat", "g", "b", "t", g.maybe(3, "u"))
		case 4:
			g.add("describe-consumers", "g")
		default:
			g.offsets(g.pick("as=a", "as=b"))
		}
	}
}

// streamsGroups has one member, because several assignments to two would be equally balanced.
func (g *generator) streamsGroups() (next func()) {
	g.add("replace", "group", "g", "streams.initial.rebalance.delay.ms=0", "streams.assignment.interval.ms=0")
	g.add("create", "t", "r", "c", "NumPartitions=2")
	g.add("create", "u", g.pick("NumPartitions=1", "NumPartitions=2"))
	topology := "t" + g.maybe(2, ",u", ",u,join") + g.maybe(2, ",>r <r", ",>r <r:2") + g.maybe(2, ",+c")
	join := append(strings.Fields("g a "+topology), g.maybe(2, "endpoint=true"))
	g.add("streams-beat", join...)
	return func() {
		switch g.IntN(7) {
		case 0, 1:
			g.add("streams-beat", "g", "a", g.maybe(4, "keep=true"))
		case 2:
			g.add("describe-streams", "g")
		case 3:
			g.add("streams-beat", "g", "a", "MemberEpoch=-1")
			g.add("streams-beat", join...)
		default:
			g.offsets(g.pick("as=a", "as=a", ""))
		}
	}
}

// transactions writes to each partition that it adds to a transaction (see empty-partition).
func (g *generator) transactions() (next func()) {
	g.add("create", "t", "NumPartitions=2", g.maybe(3, "compression.type=zstd", "compression.type=uncompressed"))
	g.add("create", "u")
	old := g.maybe(2, "old=true")
	g.add("init", "p", "x", old)
	g.add("init", "q", "y", old)
	return func() {
		name, epoch := g.pick("p", "p", "q"), g.maybe(12, "epoch=1", "epoch=-1")
		switch partition := g.partition(); g.IntN(16) {
		case 0, 1, 2, 3:
			if old != "" && g.IntN(8) > 0 {
				g.add("add", name, partition)
			}
			g.produce(partition, "by="+name, g.codec())
			if g.IntN(8) == 0 {
				g.produce(partition, "by="+name, "skip=1")
			}
		case 4:
			g.produce(partition)
		case 5, 6, 7:
			g.add("end", name, g.pick("commit", "abort"), epoch)
		case 8, 9, 10:
			g.read("-1", "-1", "-2") // see marker-timestamps
		case 11:
			if old != "" {
				g.add("add-group", name, "g")
			}
			g.add("txn-commit", name, "g", g.position(), epoch)
		case 12:
			g.add("committed", "g", g.maybe(2, partition), g.maybe(2, "RequireStable=true"))
		case 13:
			resume := g.maybe(2, "resume=true")
			if resume != "" { // see resumed-producer
				g.add("end", name, "abort")
			}
			g.add("init", name, g.pick("x", "y"), old, resume)
		case 14:
			g.add("transactions", g.maybe(2, "StateFilters=Ongoing", "by=p"))
		default:
			g.add("commit", "g", g.position())
		}
	}
}

// shareGroups follows the state of the records, so that it acknowledges only those that a member has (see
// share-acknowledgements). It uses read_committed (see share-isolation) and strict limits (see share-batches).
func (g *generator) shareGroups() (next func()) {
	g.add("create", "t", g.maybe(3, "compression.type=lz4"), g.maybe(3, "message.timestamp.type=LogAppendTime"))
	g.add("init", "p", "x")
	limit := harness.Pick(g.Rand, 2, 10) // see share-redelivery
	g.add("alter", "group", "g", "share.auto.offset.reset="+g.pick("earliest", "by_duration:PT1H"),
		fmt.Sprint("share.delivery.count.limit=", limit), "share.isolation.level=read_committed")
	deadLetters := g.IntN(3) > 0
	if deadLetters {
		g.add("create", "d", "errors.deadletterqueue.group.enable=true")
		g.add("alter", "group", "g", "errors.deadletterqueue.topic.name=~d",
			g.maybe(2, "errors.deadletterqueue.copy.record.enable=true"))
	}
	g.add("produce", "t", "first")
	g.add("share-beat", "g", "a", "t")
	g.add("share-beat", "g", "b", "t")
	type record struct {
		holder     string // "" while it is available
		deliveries int
	}
	records := []record{{}}
	return func() {
		name := g.pick("a", "b")
		held := slices.IndexFunc(records, func(r record) bool { return r.holder == name })
		available := slices.ContainsFunc(records, func(r record) bool { return r.holder == "" })
		switch choice := g.IntN(10); {
		case choice < 5 && held >= 0:
			verb := g.pick("accept", "release", "release", "reject", "renew", "gap")
			if verb == "accept" && !available {
				g.add("acquire", "g", name, "t", fmt.Sprint(verb, ":", held), "MaxWaitMillis=0")
			} else {
				g.add("ack", "g", name, "t", fmt.Sprint(verb, ":", held))
			}
			if verb == "release" && records[held].deliveries < limit {
				records[held].holder = ""
			} else if verb != "renew" {
				records[held].holder = "settled"
			}
			if deadLetters && records[held].holder == "settled" {
				g.add("dead-letters", "d")
			}
		case choice < 8 && available:
			g.add("acquire", "g", name, "t", g.pick("ShareAcquireMode=1", "Version=1"))
			for i, r := range records {
				if r.holder == "" {
					records[i] = record{name, r.deliveries + 1}
				}
			}
		case choice == 8:
			g.add(g.pick("describe-share", "groups", "delete-group"), "g")
		default:
			batch, by, state := g.records(), g.maybe(3, "by=p"), record{}
			g.add("produce", slices.Concat([]string{"t"}, batch, g.headers(), []string{g.codec(), by})...)
			end := g.pick("commit", "abort")
			if by != "" && end == "abort" {
				state.holder = "settled"
			}
			records = append(records, slices.Repeat([]record{state}, len(batch))...)
			if by != "" {
				g.add("end", "p", end)
				records = append(records, record{holder: "settled"}) // the marker
			}
		}
	}
}
