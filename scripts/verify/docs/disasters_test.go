//go:build unix

package docs

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// drills has one function for each runbook in docs/operating/disasters.md.
var drills = map[string]func(*drill){
	"recovery.md#recover":                                        loseQuorum,
	"mirroring.md#fail-over":                                     loseRegion,
	"mirroring.md#switch-over":                                   leaveRegion,
	"backup.md#recover-a-cluster":                                loseCluster,
	"mirroring.md#the-source-was-restored":                       restoreSource,
	"tiered-storage.md#read-a-topic-without-its-cluster":         salvageDisk,
	"backup.md#restore-one-topic":                                deleteTopic,
	"backup.md#the-wrong-backup-was-restored":                    restoreWrongBackup,
	"backup.md#the-coordinator-dies":                             interruptBackup,
	"object-store.md#a-broker-has-the-wrong-store":               mistypePrefix,
	"object-store.md#the-store-is-empty":                         emptyStore,
	"backup.md#a-tiered-object-is-missing":                       loseObject,
	"object-store.md#a-copy-of-the-data-directories-was-started": startCopy,
	"tiered-storage.md#compaction-after-tiering":                 compactTiered,
	"troubleshooting.md#a-consumer-waits-for-unreadable-records": waitForRecords,
}

func loseQuorum(d *drill) {
	c := d.start(3)
	d.produce("orders", "a survivor")
	d.await(fmt.Sprintf("grep -l survivor %s/partitions/orders-0*/*.log", c.Dir(0)))
	for _, i := range []int{1, 2} {
		c.Kill(i)
		d.must(os.RemoveAll(c.Dir(i)))
	}
	d.awaitFailure("flotilla cluster status --check", "recovery")
	d.contains(d.await(d.next()), "orders")
	d.await(d.next())
	d.produce("orders", "c")
	d.startBrokers(1, 2)
	d.await(d.next())
	d.run(d.next())
	d.awaitRecords("orders", "a survivor c")
}

// mirror starts a second cluster that copies the topic orders with these records.
func (d *drill) mirror(words string) (source, target *procs.Cluster) {
	source = d.cluster
	target = d.start(1, "--object-store=file://"+d.TempDir())
	d.placeholders[`"$SOURCE"`] = source.KafkaAddrs()[0]
	d.run("flotilla mirror create dr --topics 'orders|payments.*' --source " + source.KafkaAddrs()[0])
	d.awaitRecords("orders", words)
	return source, target
}

func loseRegion(d *drill) {
	d.start(1)
	d.produce("orders", "a b")
	source, _ := d.mirror("a b")
	source.Kill(0)
	d.contains(d.run(d.next()), "would lack")
	d.produce("orders", "c")
	d.awaitRecords("orders", "a b c")
}

func leaveRegion(d *drill) {
	d.start(1)
	d.produce("orders", "a b")
	source, _ := d.mirror("a b")
	d.contains(d.await(d.next()), "would lose nothing")
	d.run(d.next())
	d.produce("orders", "c")
	d.cluster = source
	d.awaitRecords("orders", "a b c")
}

var backupAndCluster = regexp.MustCompile(`backup (\S+) of cluster ([\w-]+)`)

// backUp starts a cluster, and takes a backup of the topic orders with these records.
func (d *drill) backUp(words string) (id, clusterID string) {
	d.start(1)
	d.produce("orders", words)
	out := d.await("flotilla backup create")
	found := backupAndCluster.FindStringSubmatch(out)
	if found == nil {
		d.Fatalf("the output names no backup and cluster: %s", out)
	}
	return found[1], found[2]
}

func loseCluster(d *drill) {
	id, _ := d.backUp("a b")
	d.cluster.Kill(0)
	d.contains(d.run(d.next()), id)
	d.start(1, "--restore-from", id)
	d.run(d.next())
	d.awaitRecords("orders", "a b")
	d.await(d.next())
	d.run(d.next())
	d.await(d.next())
}

func restoreSource(d *drill) {
	id, _ := d.backUp("a b")
	d.produce("orders", "c")
	source, target := d.mirror("a b c")
	source.Kill(0)
	d.placeholders[`"$SOURCE"`] = d.start(1, "--restore-from", id).KafkaAddrs()[0]
	d.cluster = target
	d.run(d.next())
	d.await("flotilla mirror status dr | grep 'was truncated'")
	d.run(d.next())
	d.contains(d.run("wc -l < orders.json"), "3")
	d.awaitRecords("orders", "a b")
}

// tieredRecords is the offset up to which the runbooks delete records.
const tieredRecords = 5000

// tier fills the topic events, and waits until its first segment is only in the store.
func (d *drill) tier() {
	var lines strings.Builder // They are random, because the producer compresses them.
	for range tieredRecords / 10 {
		fmt.Fprintln(&lines, rand.Text(), rand.Text(), rand.Text(), rand.Text())
	}
	writeFile(d.T, filepath.Join(d.work, "lines"), lines.String())
	d.run(`flotilla topic create events --partitions 1 --set remote.storage.enable=true \
		--set segment.bytes=65536 --set local.retention.bytes=1 --set retention.ms=-1
		for n in $(seq 10); do flotilla produce events < lines; done`)
	d.eventually(func() error {
		first, err := filepath.Glob(filepath.Join(d.cluster.Dir(0), "partitions", "events-0*", fmt.Sprintf("%020d.log", 1)))
		if len(first) > 0 {
			return errors.New("nothing was evicted")
		}
		return err
	})
}

func (d *drill) awaitTieredRecords() {
	d.await(fmt.Sprintf("flotilla consume events --from earliest --until end | wc -l | grep -w %d", tieredRecords))
}

func (d *drill) removeFirstObject() {
	names, err := filepath.Glob(filepath.Join(d.objects, "*", "*", "0", "*0"))
	if d.must(err); len(names) == 0 {
		d.Fatal("the store has no tiered object")
	}
	d.must(os.Remove(names[0]))
}

func salvageDisk(d *drill) {
	c := d.start(1)
	d.tier()
	d.stop()
	d.placeholders["/var/lib/flotilla"] = c.Dir(0)
	out := strings.TrimSpace(d.run(d.next()))
	d.contains(out[strings.LastIndex(out, "\n"):], fmt.Sprintf(`"records":%d`, tieredRecords))
}

func deleteTopic(d *drill) {
	d.backUp("a b")
	d.run("flotilla topic delete orders --yes")
	d.contains(d.run(d.next()), "retention is paused")
	d.run(d.next())
	d.awaitRecords("orders", "a b")
}

func restoreWrongBackup(d *drill) {
	staging, _ := d.backUp("staging")
	_, d.placeholders["CLUSTER-ID"] = d.backUp("a b")
	d.run("flotilla backup restore " + staging + " orders orders-restored")
	d.run(d.next())
	d.awaitRecords("orders-restored", "a b")
}

func interruptBackup(d *drill) {
	c := d.start(1)
	d.produce("orders", "a b")
	// The kill may also come before or after the backup.
	d.run(fmt.Sprintf("flotilla backup create --timeout 1s & sleep 0.1; kill -KILL %d $! || true", c.Pid(0)))
	c.Kill(0)
	d.startBrokers(0)
	d.await(d.next())
	d.run("flotilla backup restore latest orders copy")
	d.awaitRecords("copy", "a b")
}

func mistypePrefix(d *drill) {
	var flags []string
	d.prepare(1, func(argv []string) []string { return append(argv, flags...) })
	d.startBrokers(0)
	d.tier()
	d.stop()
	flags = []string{"--object-store=file://" + d.TempDir()}
	d.startBrokers(0)
	check := d.next()
	d.awaitFailure(check, "object store")
	d.awaitFailure("flotilla cluster take-ownership --yes", "--force")
	d.stop()
	flags = nil
	d.startBrokers(0)
	d.await(check)
	d.awaitTieredRecords()
}

func emptyStore(d *drill) {
	d.backUp("a b")
	d.stop()
	d.run(fmt.Sprintf("rm -r %q/*", d.objects))
	d.startBrokers(0)
	d.awaitFailure("flotilla cluster take-ownership --yes", "--force")
	d.await(d.next())
	d.await("flotilla cluster status --check; flotilla backup verify latest")
}

func loseObject(d *drill) {
	d.start(1)
	d.tier()
	d.removeFirstObject()
	d.awaitFailure("flotilla backup create", "events/0: offsets 0 to")
	d.contains(d.run(d.next()), "events/0")
	d.run("flotilla backup verify latest")
}

func startCopy(d *drill) {
	d.backUp("a b")
	d.stop()
	dir := d.cluster.Dir(0)
	d.must(os.Rename(dir, dir+".original"))
	d.must(os.CopyFS(dir, os.DirFS(dir+".original")))
	d.startBrokers(0)
	d.awaitFailure("flotilla cluster status --check", "is a copy")
	d.await(d.next())
	d.await("flotilla cluster status --check")
	d.awaitRecords("orders", "a b")
}

func compactTiered(d *drill) {
	d.start(1)
	d.tier()
	d.awaitFailure("flotilla topic alter events --set remote.storage.enable=false --set cleanup.policy=compact",
		"cannot be compacted")
	d.await(d.next())
	d.contains(d.run("flotilla topic describe events"), "compact")
}

func waitForRecords(d *drill) {
	var flags []string
	d.prepare(1, func(argv []string) []string { return append(argv, flags...) })
	d.startBrokers(0)
	d.tier()
	d.stop()
	flags = []string{"--object-store="}
	d.startBrokers(0)
	d.run(`flotilla consume events --from earliest 2>reason >/dev/null &
		trap 'kill $!' EXIT
		for n in $(seq 500); do grep -q waiting reason && exit; sleep 0.2; done; false`)
	d.contains(d.run("cat reason"), "no object store")
	d.contains(d.run(d.next()), "no object store")
}
