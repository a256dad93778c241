package browsertest

import (
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// readWarnings has three Avro records with an optional field, of which the first is deleted.
func (p *tab) readWarnings(c *cluster) {
	file := func(name, content string) string {
		path := filepath.Join(p.t.TempDir(), name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			p.t.Fatal(err)
		}
		return path
	}
	c.run("topic create gear --partitions 1")
	c.run("schema register gear-value " + file("gear.avsc", `{"type":"record","name":"Gear","fields":[
		{"name":"item","type":"string"},{"name":"customer","type":["null","string"]}]}`))
	c.run("produce gear --csv --value-subject gear-value --file " +
		file("gear.csv", "item,customer\nrope,ada\nhalyard,ada\nwinch,bob\n"))
	c.run("topic delete-records gear --before 0@1 --yes")
	const deleted = "the records before offset 1 were deleted"

	p.visit("/records?topic=gear&from=offset&at=0")
	p.sees(deleted, "winch")
	p.visit("/records?topic=gear&find=.client%3Dada")
	p.sees(".client exists in no record")
	p.fill("Filter", ".customer=ada")
	p.follow("Show")
	p.sees("halyard")
	p.lacks("winch", "exists in no record", deleted)
	p.until("the export is above the records",
		`document.querySelector("#export").offsetTop < document.querySelector(".records").offsetTop`)
	p.snapshot("filtered")
	p.click("Export records")
	p.downloads("Download", "gear.jsonl", c.run("consume gear --from 0@1 --count 1 -o json"))
	p.visit("/records?topic=gear&find=.client%3Dnull")
	p.click("Export records")
	p.follow("Download")
	p.sees("The export may not be what you asked for", ".client exists in no record")
	p.downloads("Download anyway", "gear.jsonl", c.run("consume gear --from 0@1 --count 2 -o json"))

	c.run("group reset-offsets riggers --topics gear --to earliest --execute")
	p.visit("/do?action=reset-offsets&group=riggers&to=offset&at=9&plan=1")
	p.sees("gear/0: the target is beyond the end", "These are counts of offsets")
	p.visit("/do?action=reset-reader&topic=gear&kind=consumer-group&reader=riggers&to=time&at=-1h&plan=1")
	p.sees(deleted)
	p.exportBehindTransaction(c)
}

func (p *tab) exportBehindTransaction(c *cluster) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.KafkaAddrs()...), kgo.TransactionalID("gear"),
		kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		p.t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.BeginTransaction(); err != nil {
		p.t.Fatal(err)
	}
	if err := producer.ProduceSync(p.t.Context(), &kgo.Record{Topic: "gear"}).FirstErr(); err != nil {
		p.t.Fatal(err)
	}
	const open = "gear/0: the read stops at offset 3 instead of 4, because a transaction is open"
	p.visit("/records?topic=gear")
	p.click("Export records")
	p.sees(open)
	p.follow("Download")
	p.sees("The export may not be what you asked for", open)
	p.snapshot("incomplete")
	p.downloads("Download anyway", "gear.jsonl", c.run("consume gear --until 0@3 -o json"))
}
