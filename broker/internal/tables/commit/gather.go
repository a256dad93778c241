package commit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// pendingFilesMax is the number of files at which a round asks for no more.
const pendingFilesMax = 2000

// gather converts records to pending files. It keeps a failure of some partitions in pending.incomplete.
func (c *committer) gather(ctx context.Context) error {
	c.behind = false
	if err := c.updateSpec(ctx); err != nil {
		return err
	}
	p := c.newPending()
	deadline := time.Now().Add(c.workMax())
	wanted := allPartitions(len(p.to.Positions))
	for {
		m := c.table.Metadata
		req := convert.Request{TableUUID: m.UUID, Location: m.Location, Schema: m.Schema(), Spec: m.Spec(),
			Refused: c.refusedFor(m)}
		answers, leaderless := c.ask(ctx, req, p.to.Positions, wanted)
		p.incomplete = cmp.Or(p.incomplete, leaderless)
		w, err := p.acceptAll(answers)
		if err != nil {
			return err
		}
		evolved, err := c.evolve(ctx, w.needs)
		if ends(err) {
			return err
		}
		p.incomplete = cmp.Or(p.incomplete, err)
		if err != nil || len(w.more) == 0 {
			break
		}
		if !w.moved && !evolved {
			p.incomplete = cmp.Or[error](p.incomplete, partial("converting", errors.New("a broker makes no progress")))
			break
		}
		wanted = w.more
		// A round that has only evolved the table goes on, so that a slow catalog cannot keep it from ever having rows.
		late := time.Now().After(deadline) && (p.advanced || c.tooOld(p.began))
		if late || len(p.files) >= pendingFilesMax {
			c.behind = true
			break
		}
	}
	c.pending = p
	return nil
}

// ends reports whether an error leaves nothing to commit.
func ends(err error) bool {
	_, stops := errors.AsType[*stop](err)
	return stops || errors.Is(err, errSuspended)
}

func allPartitions(count int) []int32 {
	partitions := make([]int32, count)
	for i := range partitions {
		partitions[i] = int32(i)
	}
	return partitions
}

// answer is a broker's result, which continues the positions that were asked for, or its failure.
type answer struct {
	*convert.Result
	err error
}

// ask sends each broker one request for those of the partitions that it leads. The error names a partition that has no
// leader.
func (c *committer) ask(ctx context.Context, req convert.Request, at []position, partitions []int32,
) (_ []answer, leaderless error) {
	req.Topic, req.TopicID = c.src.Topic, c.src.TopicID
	req.Mode, req.Subject = c.src.Settings.Mode, c.src.Settings.Subject
	from := map[int32][]convert.From{}
	for _, partition := range partitions {
		if leader := c.src.Leaders[partition]; leader >= 0 {
			next := convert.From{Partition: partition, Position: convert.Position(at[partition])}
			from[leader] = append(from[leader], next)
		} else if leaderless == nil {
			leaderless = partial(fmt.Sprintf("partition %d", partition), errors.New("it has no leader"))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, convert.Timeout+10*time.Second)
	defer cancel()
	answers := make([]answer, len(from))
	var calls panics.WaitGroup
	for i, broker := range slices.Sorted(maps.Keys(from)) {
		req := req
		req.From = from[broker]
		calls.Go(func() {
			result, err := c.Cluster.Convert(ctx, broker, &req)
			if err == nil {
				err = validate(&req, result)
			}
			answers[i] = answer{result, partial(fmt.Sprintf("converting on broker %d", broker), err)}
		})
	}
	calls.Wait()
	return answers, leaderless
}

// validate checks that a result continues the positions of its request, and that its files have the rows of its ranges.
func validate(req *convert.Request, result *convert.Result) error {
	if result == nil || len(result.Ranges) != len(req.From) || slices.Contains(result.Needs, nil) {
		return errors.New("the result does not answer the request")
	}
	var rows int64
	for i, r := range result.Ranges {
		from := req.From[i]
		if r.Partition != from.Partition || r.First != from.Position.Next {
			return fmt.Errorf("the result does not begin at offset %d of partition %d",
				from.Position.Next, from.Partition)
		}
		countable := min(r.Rows, r.ErrorRows, r.Missed) >= 0 && r.Rows <= int64(r.To.Next-r.First)
		if !r.To.Valid() || !countable {
			return fmt.Errorf("the result has an impossible range of partition %d", r.Partition)
		}
		rows += r.Rows
	}
	for _, file := range result.Files {
		rows -= file.Rows
	}
	if rows != 0 {
		return errors.New("the result's files do not have the rows of its ranges")
	}
	return nil
}

func problemOf(r *convert.Range) error {
	if r.Problem == "" {
		return nil
	}
	return partial(fmt.Sprintf("converting partition %d", r.Partition), errors.New(r.Problem))
}

// wave is the outcome of one request to each broker.
type wave struct {
	moved bool
	// more lists the partitions to ask for again.
	more  []int32
	needs []*typed.Type
}

// acceptAll adds the answers to the pending files. Its error is a stop.
func (p *pending) acceptAll(answers []answer) (w wave, _ error) {
	for _, a := range answers {
		if a.err != nil {
			p.incomplete = cmp.Or(p.incomplete, a.err)
			continue
		}
		for i := range a.Ranges {
			r := &a.Ranges[i]
			if r.Mismatch != "" {
				return w, stopMismatch(r)
			}
			p.accept(r)
			w.moved = w.moved || r.To.Next > r.First
			if r.More && r.Problem == "" {
				w.more = append(w.more, r.Partition)
			}
		}
		p.files = append(p.files, a.Files...)
		w.needs = append(w.needs, a.Needs...)
	}
	return w, nil
}
