package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

const findingsEvery = 5 * time.Second

// notAboutApplications matches the findings that an event or the machine explains.
var notAboutApplications = regexp.MustCompile(`could not be checked|^The disk of`)

// partitionNotice matches the one finding that a well-behaved application may get.
var partitionNotice = regexp.MustCompile(`^Group (\S+): .* has committed nothing in (\S+) for (\d+) minutes?, `)

// backlogGroups work through a backlog, one partition after the other.
func backlogGroups() []string {
	groups := []string{"kafka-franz-go-slow"}
	for i := range replayGroups {
		groups = append(groups, fmt.Sprint("kafka-java-replay-", i))
	}
	return groups
}

// seenCommit is the committed offset of a partition. It has changed after changedAfter, unless that is zero.
type seenCommit struct {
	offset           int64
	at, changedAfter time.Time
}

// seenCommits has the offsets of the backlogGroups by group and partition.
type seenCommits map[[2]string]seenCommit

func (seen seenCommits) note(group, partition string, offset int64, at time.Time) {
	key := [2]string{group, partition}
	c := seen[key]
	if c.offset != offset {
		c.changedAfter = c.at
	}
	seen[key] = seenCommit{offset, at, c.changedAfter}
}

func (seen seenCommits) update(ctx context.Context, admin *client.Admin) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, group := range backlogGroups() {
		at := time.Now()
		d, _ := admin.DescribeGroup(ctx, group) // the group may not exist, or its coordinator may be down
		for _, o := range d.Offsets {
			seen.note(group, fmt.Sprintf("%s/%d", o.Topic, o.Partition), o.CommittedOffset, at)
		}
	}
}

// confirms reports whether a finding is a notice about a partition in which no commit was seen during its minutes.
func (seen seenCommits) confirms(c client.Concern, now time.Time) bool {
	m := partitionNotice.FindStringSubmatch(c.What)
	if m == nil || c.Urgent {
		return false
	}
	minutes, _ := strconv.Atoi(m[3])
	commit, known := seen[[2]string{m[1], m[2]}]
	return known && now.Sub(commit.changedAfter) >= time.Duration(minutes)*time.Minute
}

// watchFindings reads the status until stop is called, which returns the first false alarm about each reader.
func (s *soak) watchFindings(ctx context.Context) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	var alarms []error
	var wg sync.WaitGroup
	wg.Go(func() {
		seen, numbers := map[string]bool{}, regexp.MustCompile(`[\d,]+`)
		commits := seenCommits{}
		for measure.Pause(ctx, findingsEvery) == nil {
			commits.update(ctx, s.admin)
			asking, done := context.WithTimeout(ctx, findingsEvery)
			found, _ := s.admin.Concerns(asking) // a broker that an event has stopped does not answer
			done()
			for _, c := range found {
				if commits.confirms(c, time.Now()) {
					continue
				}
				kind := numbers.ReplaceAllString(c.What, "")
				if !seen[kind] && !notAboutApplications.MatchString(c.What) {
					now := time.Now().Format(time.TimeOnly)
					alarms = append(alarms, fmt.Errorf("a false alarm at %s: %s", now, c.What))
				}
				seen[kind] = true
			}
		}
	})
	return func() error {
		cancel()
		wg.Wait()
		return errors.Join(alarms...)
	}
}
