package streamsgroup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	// TasksMax bounds the active tasks of a group, and InputsMax the partitions that they read.
	TasksMax  = 20_000
	InputsMax = 100_000
	// roundsMax bounds the passes over a topology that derive partition counts. One pass is enough if the subtopologies
	// are numbered in the direction in which records flow.
	roundsMax = 32
	// namedMax is how many topics a status names.
	namedMax = 3
)

// Plan is what follows from a topology and from the partition counts of its topics. It is never changed.
type Plan struct {
	// Problem says why no task can run. It is nil if the topology is ready.
	Problem *Status
	// Missing are the internal topics to create, with their partition counts.
	Missing []InternalTopic

	topology *Topology
	existing map[string]int32 // 0: the topic does not exist
	derived  map[string]int32 // of internal topics; nil if they cannot be derived
	// inputs has the input topics of each subtopology, by its ID. Those with more existing partitions come first.
	inputs map[string][]string
}

// NewPlan follows Kafka, so that an application keeps its internal topics when it changes the broker or the protocol.
// counts has the partition count of each of topology.Topics, or 0 for a topic that does not exist.
func NewPlan(topology *Topology, counts []int32) *Plan {
	p := &Plan{topology: topology, existing: make(map[string]int32, len(counts)), inputs: map[string][]string{}}
	for i, name := range topology.Topics() {
		p.existing[name] = counts[i]
	}
	for _, s := range topology.Subtopologies {
		names := s.Inputs()
		slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(p.existing[b], p.existing[a]) })
		p.inputs[s.ID] = names
	}
	for _, stage := range []func() *Status{p.findSources, p.derive, p.checkSize, p.findInternal} {
		p.Problem = stage()
		if p.Problem != nil {
			break
		}
	}
	if p.Problem != nil && p.Problem.Code != MissingInternalTopics {
		p.derived, p.Missing = nil, nil
	}
	return p
}

func (p *Plan) findSources() *Status {
	var missing []string
	for _, s := range p.topology.Subtopologies {
		for _, name := range s.Sources {
			if p.existing[name] == 0 {
				missing = append(missing, name)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return &Status{MissingSourceTopics, "Source topics " + summary(missing) + " are missing."}
}

// summary sorts names, and lists the first few.
func summary(names []string) string {
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) <= namedMax {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:namedMax], ", "), len(names)-namedMax)
}

func mispartitioned(format string, args ...any) *Status {
	return &Status{IncorrectlyPartitioned, fmt.Sprintf(format, args...)}
}

// repartitionCounts gives each repartition topic its fixed count, or else the highest count among the inputs of the
// first subtopology that writes it.
func (t *Topology) repartitionCounts(source func(topic string) int32) map[string]int32 {
	counts := map[string]int32{}
	for _, s := range t.Subtopologies {
		for _, topic := range s.RepartitionSources {
			counts[topic.Name] = max(counts[topic.Name], topic.Partitions)
		}
	}
	for round, progress := 0, true; progress && round < roundsMax; round++ {
		progress = false
		for _, s := range t.Subtopologies {
			var n int32
			for _, name := range s.Sources {
				n = max(n, source(name))
			}
			for _, topic := range s.RepartitionSources {
				n = max(n, counts[topic.Name])
			}
			for _, sink := range s.RepartitionSinks {
				if n > 0 && counts[sink] == 0 {
					counts[sink], progress = n, true
				}
			}
		}
	}
	return counts
}

// count is the number of partitions that a topic has, or will be created with.
func (p *Plan) count(topic string) int32 { return cmp.Or(p.existing[topic], p.derived[topic]) }

func (p *Plan) derive() *Status {
	p.derived = p.topology.repartitionCounts(func(topic string) int32 { return p.existing[topic] })
	for _, s := range p.topology.Subtopologies {
		for _, c := range s.Copartitions {
			if problem := p.copartition(&s, c); problem != nil {
				return problem
			}
		}
	}
	for _, s := range p.topology.Subtopologies {
		tasks := p.Tasks(s.ID)
		for _, topic := range s.Changelogs {
			p.derived[topic.Name] = max(p.derived[topic.Name], tasks)
		}
	}
	return nil
}

// copartition gives the repartition topics of a copartition group one count. Source topics and repartition topics with
// a fixed count decide it, and must agree. Without any of those it is the highest count in the group.
func (p *Plan) copartition(s *Subtopology, c Copartition) *Status {
	var fixed []string
	var n int32
	for _, i := range c.Sources {
		fixed = append(fixed, s.Sources[i])
	}
	for _, i := range c.RepartitionSources {
		topic := s.RepartitionSources[i]
		n = max(n, p.count(topic.Name))
		if topic.Partitions > 0 {
			fixed = append(fixed, topic.Name)
		}
	}
	for _, name := range fixed {
		n = p.count(fixed[0])
		if p.count(name) != n {
			return mispartitioned("Topics %s and %s must be copartitioned, but have %d and %d partitions.", fixed[0], name, n,
				p.count(name))
		}
	}
	for _, i := range c.RepartitionSources {
		if topic := s.RepartitionSources[i]; topic.Partitions == 0 {
			p.derived[topic.Name] = n
		}
	}
	return nil
}

func (p *Plan) checkSize() *Status {
	var tasks, inputs int64
	for _, s := range p.topology.Subtopologies {
		tasks += int64(p.Tasks(s.ID))
		for _, name := range s.Inputs() {
			inputs += int64(p.count(name))
		}
	}
	if tasks > TasksMax || inputs > InputsMax {
		return mispartitioned("The topology has %d tasks that read %d partitions. The limits are %d and %d.", tasks, inputs,
			TasksMax, InputsMax)
	}
	return nil
}

func (p *Plan) findInternal() *Status {
	var names []string
	seen := map[string]bool{}
	for _, s := range p.topology.Subtopologies {
		for _, topic := range slices.Concat(s.RepartitionSources, s.Changelogs) {
			topic.Partitions = p.derived[topic.Name]
			has := p.existing[topic.Name]
			if has != 0 && has != topic.Partitions {
				return mispartitioned("Internal topic %s has %d partitions, but needs %d.", topic.Name, has, topic.Partitions)
			}
			if has == 0 && !seen[topic.Name] {
				seen[topic.Name] = true
				p.Missing, names = append(p.Missing, topic), append(names, topic.Name)
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	return &Status{MissingInternalTopics, "Internal topics are missing: " + summary(names)}
}

// Tasks returns how many tasks a subtopology has: the highest partition count among its inputs. It returns 0 for an
// unknown ID.
func (p *Plan) Tasks(subtopology string) (n int32) {
	for _, name := range p.inputs[subtopology] {
		n = max(n, p.count(name))
	}
	return n
}

// Configured returns the topology with the derived partition counts of its internal topics.
func (p *Plan) Configured() Topology {
	return p.topology.withInternal(func(t *InternalTopic) { t.Partitions = cmp.Or(p.derived[t.Name], t.Partitions) })
}

// Partitions returns the existing input partitions of sorted tasks. It looks at no topic that lacks them, because a
// heartbeat calls it for every member.
func (p *Plan) Partitions(tasks []Task) (out []TopicPartitions) {
	for _, set := range BySubtopology(tasks) {
		for _, topic := range p.inputs[set.Subtopology] {
			n, _ := slices.BinarySearch(set.Partitions, p.existing[topic])
			if n == 0 {
				break
			}
			out = append(out, TopicPartitions{topic, set.Partitions[:n:n]})
		}
	}
	return out
}

// TaskSet is some tasks of one subtopology.
type TaskSet struct {
	Subtopology string
	Partitions  []int32
}

// BySubtopology joins adjacent tasks of the same subtopology.
func BySubtopology(tasks []Task) (sets []TaskSet) {
	for i, t := range tasks {
		if i == 0 || t.Subtopology != tasks[i-1].Subtopology {
			sets = append(sets, TaskSet{Subtopology: t.Subtopology})
		}
		last := &sets[len(sets)-1]
		last.Partitions = append(last.Partitions, t.Partition)
	}
	return sets
}
