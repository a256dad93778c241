package console

import (
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

func init() {
	cases["pages of records"] = testPagesOfRecords
	cases["pages of large records"] = testPagesOfLargeRecords
}

var recordPlaces = regexp.MustCompile(`class="place">([^<]*)<`)

// walk follows the links with a text to their end. It returns the positions of all records, and the last address.
func (u user) walk(path, text string) (places []string, last string) {
	u.s.Helper()
	const pagesMax = 30
	next := regexp.MustCompile(`href="([^"]*)" rel="\w+">` + text + `<`)
	for range pagesMax {
		page := u.shows(path)
		for _, m := range recordPlaces.FindAllStringSubmatch(page, -1) {
			places = append(places, m[1])
		}
		m := next.FindStringSubmatch(page)
		if m == nil {
			return places, path
		}
		path = html.UnescapeString(m[1])
	}
	u.s.Fatalf("the pages do not end: %s", path)
	return nil, ""
}

func (s suite) sameRecords(what string, got, want []string) {
	s.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		s.Errorf("%s: %d records, want each of %d once: %v", what, len(got), len(want), got)
	}
}

// testPagesOfRecords has partitions of different lengths, whose timestamps repeat and are out of order.
func testPagesOfRecords(s suite) {
	const topic = "paged"
	s.c.CreateTopic(topic, 4, 1)
	root, now := s.root(), time.Now()
	producer, err := root.client().NewProducer(client.WithPartitioner(client.Manual()))
	s.must(err)
	defer producer.Close(s.Context())
	var all, even []string
	var records []*client.Record
	for partition, count := range []int{130, 0, 7, 61} {
		for offset := range count {
			place, value := fmt.Sprintf("%d@%d", partition, offset), "odd"
			all = append(all, place)
			if offset%2 == 0 {
				even, value = append(even, place), "even"
			}
			records = append(records, &client.Record{Topic: topic, Partition: int32(partition), Value: []byte(value),
				Timestamp: now.Add(-time.Duration(offset*7%13) * time.Second)})
		}
	}
	s.must(producer.Produce(s.Context(), records...))

	got, _ := root.walk("/records?topic="+topic, "Older")
	s.sameRecords("from the newest", got, all)
	got, last := root.walk("/records?from=oldest&topic="+topic, "Newer")
	s.sameRecords("from the oldest", got, all)
	got, _ = root.walk(last, "Older")
	s.sameRecords("back from the last page", got, all)
	got, _ = root.walk("/records?find=even&topic="+topic, "Older")
	s.sameRecords("with a filter", got, even)
	root.shows("/records?partition=0&before=60&topic="+topic, ">0@59<", ">0@10<", "!>0@9<", "--from offset:10")
	if status, page := root.get("/records?before=1,x&topic=" + topic); !strings.Contains(page, "is not an offset") {
		s.Errorf("a cursor that is none: status %d:\n%s", status, page)
	}
}

// testPagesOfLargeRecords has more bytes in a partition than one page may read of it.
func testPagesOfLargeRecords(s suite) {
	const topic = "paged-large"
	s.c.CreateTopic(topic, 8, 1)
	var all []string
	for offset := range 12 {
		s.c.Produce(topic, 0, strings.Repeat("x", 500<<10))
		all = append(all, fmt.Sprint("0@", offset))
	}
	root := s.root()
	root.shows("/records?topic="+topic, ">0@11<", "reached its read limit")
	got, _ := root.walk("/records?topic="+topic, "Older")
	s.sameRecords("from the newest", got, all)
	got, _ = root.walk("/records?from=oldest&topic="+topic, "Newer")
	s.sameRecords("from the oldest", got, all)
}
