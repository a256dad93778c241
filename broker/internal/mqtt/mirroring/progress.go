package mirroring

import (
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
)

// recheckBytes is the average traffic per round with which a link asks again for all items while some are lost.
const recheckBytes = 1 << 20

// Pass sums the pages of one round.
type Pass struct {
	first  Mark
	pages  int
	full   bool // all pages are
	bytes  int
	needed map[api.TopicPartition]record.Offset
	gaps
}

// gaps is what the target lacks.
type gaps struct {
	losses Losses
	denied bool
	// defaultTaken says that state follows the source's default topic, and that the target has one of its own.
	defaultTaken bool
}

// Add counts a page of some bytes, and the result of its import. ownDefault says that the link would copy the default
// topic if the target did not have one.
func (p *Pass) Add(page *Page, bytes int, result Result, ownDefault bool) {
	if p.pages == 0 {
		p.first, p.full, p.needed = page.Mark, true, map[api.TopicPartition]record.Offset{}
	}
	p.pages++
	p.bytes += bytes
	p.full = p.full && page.Full
	p.denied = p.denied || page.Denied
	p.defaultTaken = p.defaultTaken || ownDefault && page.UsesDefault
	p.AddResult(result)
}

// AddResult counts the import of a page of Deferred.
func (p *Pass) AddResult(result Result) {
	for _, l := range result.Losses {
		p.losses.add(l)
	}
	for _, e := range result.Needed {
		p.needed[e.TopicPartition] = max(p.needed[e.TopicPartition], e.Offset)
	}
}

// Progress is what a link remembers about one tenant between rounds. The zero value knows nothing.
type Progress struct {
	// copied is the mark up to which all changes are copied exactly.
	copied Mark
	// waiting is an earlier pass whose positions were limited to the mirror's ends, or nil. Under steady load, that is
	// true of every pass. So its mark takes effect when a later pass has repeated it with the records that it needed.
	waiting *Pass
	// Only a full pass can show that a gap has closed. roundsToRecheck counts down to the next one.
	gaps
	roundsToRecheck int
	topicIDs        [][16]byte
}

// Track takes the link's topics at the target before each pass. If one was recreated, all items are copied again,
// because their positions name its old partitions.
func (p *Progress) Track(topics []*metadata.Topic) {
	var ids [][16]byte
	for _, t := range topics {
		ids = append(ids, t.ID)
	}
	if !slices.Equal(ids, p.topicIDs) {
		p.copied, p.waiting, p.topicIDs = Mark{}, nil, ids
	}
}

// Since returns the mark for the requests of the next pass.
func (p *Progress) Since(final bool) Mark {
	hasGaps := len(p.losses) > 0 || p.denied || p.defaultTaken
	if final || hasGaps && p.roundsToRecheck <= 0 {
		return Mark{}
	}
	return p.copied
}

// Finish takes a complete pass, and the ends with which its pages were imported.
func (p *Progress) Finish(pass *Pass, ends []End) {
	switch {
	case len(pass.needed) == 0:
		p.copied, p.waiting = pass.first, nil
	case p.waiting == nil:
		p.waiting = pass
	case p.waiting.reachedBy(ends):
		p.copied, p.waiting = p.waiting.first, pass
	}
	if pass.full {
		p.gaps, p.roundsToRecheck = pass.gaps, pass.bytes/recheckBytes
		return
	}
	p.roundsToRecheck--
	p.denied = p.denied || pass.denied
	p.defaultTaken = p.defaultTaken || pass.defaultTaken
	for _, l := range pass.losses {
		if p.losses.find(l) == nil {
			p.losses.add(l)
		}
	}
}

func (p *Pass) reachedBy(ends []End) bool {
	reached := 0
	for _, e := range ends {
		if offset, ok := p.needed[e.TopicPartition]; ok && e.Offset >= offset {
			reached++
		}
	}
	return reached == len(p.needed)
}

// Lost describes what the target lacks of a tenant's state.
func (p *Progress) Lost(tenant tenancy.Key) (lines []string) {
	for _, l := range p.losses {
		lines = append(lines, l.describe(tenant))
	}
	if p.denied {
		lines = append(lines, fmt.Sprintf("MQTT sessions or retained messages%s, because the mirror's user may not "+
			"read their MQTT topics or describe their groups", ofTenant(tenant)))
	}
	if p.defaultTaken {
		lines = append(lines, fmt.Sprintf("the MQTT sessions and retained messages of topic %q%s, because the target "+
			"has its own topic of that name", mqtt.DefaultTopic, ofTenant(tenant)))
	}
	return lines
}
