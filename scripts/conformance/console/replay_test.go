package browsertest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (p *tab) setZone(zone string) {
	p.t.Helper()
	_, err := chromedp.Call(p.ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: zone})
	if err != nil {
		p.t.Fatal(err)
	}
}

// run returns the output of a flotilla command whose words need no quotes.
func (c *cluster) run(line string) string {
	c.t.Helper()
	words := append(strings.Fields(strings.TrimPrefix(line, "flotilla ")), "--brokers", c.Addrs()[0])
	cmd := exec.CommandContext(c.t.Context(), binary(), words...)
	cmd.Env, cmd.Stderr = []string{"HOME=" + c.t.TempDir()}, c.t.Output() // without the user's profiles and defaults
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%s: %v", line, err)
	}
	return string(out)
}

func (c *cluster) hasOffsets(group string, want ...int64) {
	c.t.Helper()
	got, err := c.admin.FetchOffsets(c.t.Context(), group)
	for partition, offset := range want {
		if err != nil || got["hours"][int32(partition)].At != offset {
			c.t.Fatalf("the offsets are %+v, %v; want %v", got, err, want)
		}
	}
}

// replayForms has one record for each hour in partition 0. Partition 1 begins with a record from a wrong clock.
func (p *tab) replayForms(c *cluster) {
	c.run("topic create hours --partitions 2 --set retention.ms=-1")
	for hour := range 12 {
		c.produce("hours", &kgo.Record{Timestamp: time.Date(2024, 1, 31, hour, 0, 0, 0, time.UTC), Key: []byte{0xff, 0},
			Value: fmt.Appendf(nil, "hour-%02d", hour), Headers: []kgo.RecordHeader{{Key: "a"}, {Key: "a", Value: []byte("1")}}})
	}
	c.produce("hours", &kgo.Record{Partition: 1, Timestamp: time.Now().AddDate(50, 0, 0)})
	offsets := kadm.Offsets{}
	offsets.AddOffset("hours", 0, 2, -1)
	if err := c.admin.CommitAllOffsets(c.t.Context(), "night", offsets); err != nil {
		c.t.Fatal(err)
	}
	const berlin = "2024-01-31 07:00:00.000 +01:00"
	for _, zone := range [][2]string{{"America/St_Johns", "2024-01-31 02:30:00.000 -03:30"}, {"Europe/Berlin", berlin}} {
		p.setZone(zone[0])
		p.visit("/records?topic=hours")
		p.until("0@6 has its zone", fmt.Sprintf(`document.querySelector("#r0-6 time").innerText == %q`, zone[1]))
		p.fill("Offset or time", zone[1])
		p.follow("Show")
		p.sees("hour-06")
		p.lacks("hour-05", "has no zone")
	}
	p.exportForm(c)
	p.resetToTime(c, berlin)
	p.skipRecord(c)
	p.removeDeadMember(c)
	p.readWarnings(c)
}

// downloads clicks on a text, and waits for a file with this content.
func (p *tab) downloads(text, name, want string) {
	p.t.Helper()
	dir := p.t.TempDir()
	_, err := chromedp.Call(p.ctx, browser.SetDownloadBehavior,
		browser.SetDownloadBehaviorParams{Behavior: browser.SetDownloadBehaviorBehaviorAllow, DownloadPath: dir})
	if err != nil {
		p.t.Fatal(err)
	}
	p.click(text)
	eventually(p.t, "the download is "+want, func() error {
		got, err := os.ReadFile(filepath.Join(dir, name))
		return expect(string(got) == want, string(got), err)
	})
}

// exportForm begins on the page of the records from 06:00 UTC on.
func (p *tab) exportForm(c *cluster) {
	p.click("Export records")
	p.fill("Stop before", "2024-01-31 10:00 +01:00")
	p.snapshot("export")
	p.downloads("Download", "hours.jsonl",
		c.run("consume hours --read-committed --partitions 0 --from offset:6 --count 3 -o json"))
}

func (p *tab) resetToTime(c *cluster, shown string) {
	p.visit("/do?action=reset-reader&topic=hours&kind=consumer-group&reader=night")
	p.choose("Reset to", "a time")
	p.preview("Time", shown)
	p.seesRow("skips 4", shown)

	p.visit("/group?name=night")
	p.sees("11 records")
	p.snapshot("group")
	p.follow("Reset offsets")
	p.choose("Reset to", "a time")
	p.preview("Time, offset or number", "2024-01-31 07:00")
	p.sees("has no zone, so it is read as UTC", "skips 5")
	p.preview("Time, offset or number", shown)
	p.seesRow("hours/0", "skips 4", shown)
	p.sees("hours/1: ", "is in the future")
	p.follow("Reset offsets")
	c.hasOffsets("night", 6, 0)
}

func (p *tab) skipRecord(c *cluster) {
	p.followIn("hours/0", "Skip one record")
	p.sees("skips 1 record", "--partitions 0 --to offset:7")
	p.follow("Reset offsets")
	c.hasOffsets("night", 7, 0)

	p.follow("Reset offsets")
	p.choose("Reset to", "an offset")
	p.preview("Partition", "1", "Time, offset or number", "0@9")
	p.isRefused("is not in partition 1")
	p.preview("Partition", "")
	p.seesRow("hours/0", "skips 2")
	c.run(ask[string](p, `document.querySelector("#plan code").textContent`))
	c.hasOffsets("night", 9, 0)
}

// removeDeadMember uses a static member, which stays in its group when its client closes.
func (p *tab) removeDeadMember(c *cluster) {
	member, err := kgo.NewClient(kgo.SeedBrokers(c.KafkaAddrs()...), kgo.ConsumerGroup("night"),
		kgo.ConsumeTopics("hours"), kgo.InstanceID("worker-1"), kgo.SessionTimeout(5*time.Minute), kgo.DisableAutoCommit())
	if err != nil {
		p.t.Fatal(err)
	}
	err = member.PollFetches(p.t.Context()).Err()
	member.Close()
	if err != nil {
		p.t.Fatal(err)
	}
	const reset = "/do?action=reset-offsets&group=night&to=time&at=2024-01-31T03:00Z&plan=1"
	p.visit(reset)
	p.sees("reads 6 again", "The group has 1 member", "expires within 5 min")
	p.snapshot("reset")
	p.follow("Remove worker-1 at 127.0.0.1", "Remove member")
	p.sees("No active members")
	p.visit(reset)
	p.follow("Reset offsets")
	c.hasOffsets("night", 3, 0)
}
