package migrate_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/client"
)

// generatorStore is the directory of the object store while generate runs.
var generatorStore string

// writeBackupGap leaves a backup of a deleted topic that had lost its first tiered object.
func writeBackupGap(s *session, name string) {
	partitions := filepath.Join(generatorStore, "*", "*", "0")
	others := try(filepath.Glob(partitions)).must(s)
	s.createTopic(name, settings{"remote.storage.enable": "true", "local.retention.bytes": "0"})
	for i := range int64(sampleCount) {
		s.produce(name, 0, sample(i))
	}
	s.eventually("the segments are evicted", func() bool { return s.listOffset(name, earliestLocalOffset) >= evictedEnd })
	own := slices.DeleteFunc(try(filepath.Glob(partitions)).must(s),
		func(dir string) bool { return slices.Contains(others, dir) })
	equal(s, "new partitions in the store", len(own), 1)
	ok(s, os.Remove(try(filepath.Glob(filepath.Join(own[0], "*0"))).must(s)[0]))
	try(s.admin.CreateBackup(s.ctx, client.BackupOptions{})).must(s)
	ok(s, s.admin.DeleteTopic(s.ctx, name))
}

func checkBackupGap(s *session, name string) {
	all := try(s.admin.ListBackups(s.ctx)).must(s)
	i := slices.IndexFunc(all, func(b client.Backup) bool { return strings.HasPrefix(b.Gaps, name+"/0: offsets 0 to ") })
	if i < 0 {
		s.Fatalf("no backup has the gap: %+v", all)
	}
	equal(s, "the verified gaps", try(s.admin.VerifyBackup(s.ctx, all[i].ID)).must(s).Gaps, all[i].Gaps)
}
