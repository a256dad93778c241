package migrate_test

import (
	"archive/zip"
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// A recovery needs three brokers, so it has fixtures of its own. Each has the survivor's data directory twice: "killed"
// has the recovery in its logs, and "stopped" has it in checkpoints and a snapshot.

var lostBrokers = client.RecoverRequest{Lost: []int32{2, 3}, Execute: true}

// TestGenerateRecovered writes a fixture; testdata/generate.sh runs it.
func TestGenerateRecovered(t *testing.T) {
	if *binary == "" || *fixture == "" {
		t.Skip("needs -binary and -fixture")
	}
	c := try(procs.NewCluster(procs.Config{Binary: *binary, Brokers: 3, Kafka: true,
		Extra: []string{"--offsets-partitions=1"}})).must(t)
	defer c.Close()
	ok(t, c.StartAll(t.Context()))
	s := connect(t, addresses{grpc: c.Addrs()[0], kafka: c.KafkaAddrs()[0]})
	if feature.Level(try(s.admin.Status(s.ctx)).must(t).FeatureLevel) < feature.Recovery {
		return
	}
	s.createTopic("jobs", settings{"queue": "true"})
	send := func(value string) { ok(t, s.client.Queue("jobs").Send(s.ctx, &client.Record{Value: []byte(value)})) }
	send("before")
	s.eventually("the survivor has the record", func() bool {
		segments := try(filepath.Glob(filepath.Join(c.Dir(0), "partitions", "jobs-0*", "*.log"))).must(t)
		return len(segments) > 0 && bytes.Contains(try(os.ReadFile(segments[0])).must(t), []byte("before"))
	})
	c.Kill(1)
	c.Kill(2)
	s.eventually("the recovery", func() bool {
		_, err := s.admin.Recover(s.ctx, lostBrokers)
		return err == nil
	})
	send("after")

	dir := t.TempDir()
	save := func(name string) {
		ok(t, os.CopyFS(filepath.Join(dir, name), os.DirFS(c.Dir(0))))
		ok(t, os.RemoveAll(filepath.Join(dir, name, "location.json")))
	}
	c.Kill(0)
	save("killed")
	ok(t, c.Start(t.Context(), 0))
	ok(t, c.Stop(0, time.Minute))
	save("stopped")
	var packed bytes.Buffer
	z := zip.NewWriter(&packed)
	ok(t, z.SetComment("{}"))
	ok(t, z.AddFS(os.DirFS(dir)))
	ok(t, z.Close())
	ok(t, os.MkdirAll("testdata/recovered", 0o755))
	ok(t, os.WriteFile(filepath.Join("testdata/recovered", *fixture+".zip"), packed.Bytes(), 0o644))
}

func TestRecoveredFixtures(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/recovered/*.zip")
	if err != nil || len(files) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, file := range files {
		for _, name := range copies {
			t.Run(filepath.Base(file)+"/"+name, func(t *testing.T) {
				dir, _ := openFixture(t, file, name)
				checkRecovered(connectTo(t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
					ok(t, os.CopyFS(cfg.DataDir, dir))
				}})))
			})
		}
	}
}

func checkRecovered(s *session) {
	report := try(s.admin.Recover(s.ctx, client.RecoverRequest{Lost: lostBrokers.Lost})).must(s)
	equal(s, "the report", []any{report.Phase, report.Lost, report.Metadata.Forced},
		[]any{"finished", lostBrokers.Lost, true})
	jobs := s.client.Queue("jobs")
	equal(s, "ready messages", try(jobs.Count(s.ctx)).must(s).Ready, 2)
	for _, want := range []string{"before", "after"} {
		equal(s, "message", string(try(jobs.Receive(s.ctx, 1, time.Minute)).must(s)[0].Value), want)
	}
}
