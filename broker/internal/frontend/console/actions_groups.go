package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
)

var groupActions = []action{
	{
		Name: "reset-offsets", Group: "Groups", Title: "Reset a group's offsets", Button: "Reset offsets",
		Does: "group reset-offsets", plan: planReset, run: runReset,
		About: "Skips or replays records. A preview works at any time, but a reset needs a group without members.",
		Fields: []field{
			groupField,
			{Name: "topic", Label: "Topic", Kind: "text", Optional: true, Hint: "Empty: all topics with committed offsets."},
			{Name: "partition", Label: "Partition", Kind: "number", Optional: true, Hint: "Empty: all partitions."},
			{Name: "to", Label: "Reset to", Kind: "choice",
				Options: []option{{"earliest", "the oldest record"}, {"latest", "the end"}, {"time", "a time"},
					{"offset", "an offset or position"}, {"shift", "shift by a number of offsets (negative: backwards)"},
					{"skip", "past the next record of one partition"}}},
			{Name: "at", Label: "Time, offset or number", Kind: "text", Optional: true,
				Hint: "Such as 2026-01-31 15:04 +01:00, or the position 2@5."},
		},
	},
	removeMemberAction,
	{
		Name: "delete-group", Group: "Groups", Title: "Delete a group", Button: "Delete group", Danger: true,
		Does: "group delete", plan: planDeleteGroup, run: runDeleteGroup,
		About:  "Deletes a group that has no members, and its committed offsets.",
		Fields: []field{groupField},
	},
}

func (f form) reset(ctx context.Context, b Broker, dry bool) (req api.ResetOffsetsRequest, words []string, err error) {
	req = api.ResetOffsetsRequest{Group: f["group"], DryRun: dry}
	to, at, partition := f["to"], f["at"], f["partition"]
	if to == "offset" {
		at, partition, err = takePosition(at, partition)
		if err != nil {
			return req, nil, err
		}
	}
	flags, err := narrowReset(ctx, b, &req, f["topic"], partition)
	if err != nil {
		return req, nil, err
	}
	words = append([]string{"group", "reset-offsets", f["group"]}, flags...)
	switch to {
	case "earliest":
		req.Kind = api.ResetEarliest
	case "latest":
		req.Kind = api.ResetLatest
	case "time":
		req.Kind = api.ResetTimestamp
		req.Value, err = parseTime(f["at"])
		to += ":" + at
	case "offset", "shift":
		req.Kind = api.ResetOffset
		if to == "shift" {
			req.Kind = api.ResetShift
		}
		if req.Value, err = strconv.ParseInt(at, 10, 64); err != nil {
			err = api.Errorf(api.CodeInvalidRequest, "%q is not a number", f["at"])
		}
		to += ":" + at
	default:
		err = api.Errorf(api.CodeInvalidRequest, "a reset target is required")
	}
	return req, append(words, "--to", to, "--execute"), err
}

// narrowReset limits a reset to a topic and a partition, and returns the flags that do the same. Both may be empty.
func narrowReset(
	ctx context.Context, b Broker, req *api.ResetOffsetsRequest, topic, partition string,
) (flags []string, err error) {
	if topic == "" && partition != "" {
		topic, err = onlyTopicOf(ctx, b, req.Group)
	}
	if topic == "" {
		return nil, err
	}
	req.Topics, flags = []string{topic}, []string{"--topics", shownInList(topic)}
	if partition == "" {
		return flags, nil
	}
	d, err := b.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	number, err := partitionFor(partition, "", nil, int32(len(d.Partitions)))
	req.Partitions = []api.TopicPartition{{Topic: topic, Partition: number}}
	return append(flags, "--partitions", strconv.Itoa(int(number))), err
}

func onlyTopicOf(ctx context.Context, b Broker, group string) (string, error) {
	d, err := b.DescribeGroup(ctx, group)
	if err != nil {
		return "", err
	}
	differs := func(o api.GroupOffset) bool { return o.Topic != d.Offsets[0].Topic }
	if len(d.Offsets) == 0 || slices.ContainsFunc(d.Offsets, differs) {
		return "", api.Errorf(api.CodeInvalidRequest, "name the partition's topic: group %q does not read exactly one",
			group)
	}
	return d.Offsets[0].Topic, nil
}

func planReset(ctx context.Context, b Broker, f form) (plan, error) {
	if f["to"] == "skip" {
		return planSkip(ctx, b, f)
	}
	req, words, err := f.reset(ctx, b, true)
	if err != nil {
		return plan{}, err
	}
	resets, err := b.ResetOffsets(ctx, req)
	if err != nil {
		return plan{}, err
	}
	p := plan{table: table{Heads: []string{"Partition", "Now", "Then", "Effect"}}, Command: command(words...)}
	var skipped, repeated int64
	gaps := gapFinder{}
	for _, r := range resets {
		skips := gaps.find(ctx, b, r.TopicPartition)
		from, effect := strconv.FormatInt(int64(r.From), 10), "starts here"
		switch moved := skips.Distance(r.From, r.To) - skips.Distance(r.To, r.From); {
		case r.From < 0:
			from = "–"
			if n := gaps.recordsBefore(r.TopicPartition, r.To); n > 0 { // the group's lag counts them
				effect, skipped = "skips "+countOf(n), skipped+n
			}
		case moved > 0:
			effect, skipped = "skips "+countOf(moved), skipped+moved
		case moved < 0:
			effect, repeated = "reads "+countOf(-moved)+" again", repeated-moved
		default:
			effect = "stays"
		}
		p.row(placeOf(r.Topic, r.Partition), from, strconv.FormatInt(int64(r.To), 10), effect)
	}
	soughtMs := int64(replay.NoTime)
	var target replay.Target
	switch req.Kind {
	case api.ResetTimestamp:
		soughtMs, target.TimeMs = req.Value, &req.Value
	case api.ResetOffset:
		target.Offset = &req.Value
	case api.ResetShift:
		target.Shift = &req.Value
	}
	p.checkBounds(ctx, b, resets, target)
	p.addLandings(ctx, b, gaps, resets, soughtMs)
	if d, err := b.DescribeGroup(ctx, req.Group); err == nil { // a reset can also create the group
		p.noteMembers(&d)
	}
	if skipped+repeated > 0 {
		p.Notes = append(p.Notes, countedByOffsets)
	}
	p.Nothing = len(resets) == 0
	p.Text = fmt.Sprintf("Group %s skips %s and reads %s again.", f["group"], plural(skipped, "record"),
		countOf(repeated))
	return p, nil
}

// gapFinder has the partitions of the topics that were described.
type gapFinder map[string][]api.PartitionDescription

// find returns the gaps that recoveries have left in a partition, as far as its leader tells them.
func (f gapFinder) find(ctx context.Context, b Broker, tp api.TopicPartition) record.Gaps {
	if _, known := f[tp.Topic]; !known {
		d, _ := b.DescribeTopic(ctx, tp.Topic) // after an error, only a count from within a gap is wrong
		f[tp.Topic] = d.Partitions
	}
	if partitions := f[tp.Topic]; int(tp.Partition) < len(partitions) {
		return partitions[tp.Partition].Gaps
	}
	return record.Gaps{}
}

// recordsBefore counts the retained records before an offset, in a partition that find has described.
func (f gapFinder) recordsBefore(tp api.TopicPartition, offset record.Offset) int64 {
	partitions := f[tp.Topic]
	if int(tp.Partition) >= len(partitions) || partitions[tp.Partition].LogStart < 0 {
		return 0
	}
	return partitions[tp.Partition].Gaps.Distance(partitions[tp.Partition].LogStart, offset)
}

// endsAt reports whether a partition that find has described has no record from an offset on.
func (f gapFinder) endsAt(tp api.TopicPartition, offset record.Offset) bool {
	partitions := f[tp.Topic]
	return int(tp.Partition) < len(partitions) && partitions[tp.Partition].HighWatermark <= offset
}

func runReset(ctx context.Context, b Broker, f form) (string, error) {
	if f["to"] == "skip" {
		return runSkip(ctx, b, f)
	}
	req, _, err := f.reset(ctx, b, false)
	if err != nil {
		return "", err
	}
	_, err = b.ResetOffsets(ctx, req)
	return link("/group", "name", f["group"]), err
}

func planDeleteGroup(ctx context.Context, b Broker, f form) (plan, error) {
	d, err := b.DescribeGroup(ctx, f["group"])
	if err != nil {
		return plan{}, err
	}
	if len(d.Members) > 0 {
		return plan{}, api.Errorf(api.CodeGroupNotEmpty, "group %q has %s: stop them first", f["group"],
			plural(len(d.Members), "member"))
	}
	d.Offsets = slices.DeleteFunc(d.Offsets, func(o api.GroupOffset) bool { return o.Offset < 0 })
	state := []string{d.Group}
	for _, o := range d.Offsets {
		state = append(state, fmt.Sprint(o.Topic, "/", o.Partition, "@", o.Offset))
	}
	slices.Sort(state)
	return plan{Text: fmt.Sprintf("Deletes group %s and its offsets in %s.", d.Group, plural(len(d.Offsets), "partition")),
		Command: command("group", "delete", d.Group), State: strings.Join(state, " ")}, nil
}

func runDeleteGroup(ctx context.Context, b Broker, f form) (string, error) {
	return "/groups", b.DeleteGroup(ctx, f["group"])
}
