package snapshots

import (
	"context"
	"maps"
	"strconv"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// The totals of a snapshot's summary.
const (
	totalRecords         = "total-records"
	totalDataFiles       = "total-data-files"
	totalDeleteFiles     = "total-delete-files"
	totalFilesSize       = "total-files-size"
	totalPositionDeletes = "total-position-deletes"
	totalEqualityDeletes = "total-equality-deletes"
)

// A total that the parent lacks is recounted if the table's manifests are within these limits, and otherwise left out.
const (
	recountManifestsMax = 100
	recountBytesMax     = 16 << 20
)

// tally counts data files and position delete files. Flotilla neither adds nor removes equality deletes.
type tally struct{ files, rows, deleteFiles, positions, bytes int64 }

func (t *tally) add(content iceberg.ManifestEntryContent, f format.DataFile) {
	t.bytes += f.Bytes
	if content == iceberg.EntryContentData {
		t.files++
		t.rows += f.Rows
	} else {
		t.deleteFiles++
		t.positions += f.Rows
	}
}

// describeDeletes takes the verb "added" or "removed".
func (t *tally) describeDeletes(verb string, figures map[string]int64) {
	if t.deleteFiles > 0 {
		figures[verb+"-delete-files"] = t.deleteFiles
		figures[verb+"-position-delete-files"] = t.deleteFiles
		figures[verb+"-position-deletes"] = t.positions
		figures[verb+"-files-size"] = t.bytes
	}
}

func (c *Child) summary(ctx context.Context, operation string, list []iceberg.ManifestFile) map[string]string {
	figures := c.inheritedTotals(ctx)
	if _, ok := figures[totalFilesSize]; ok {
		figures[totalFilesSize] += c.added.bytes - c.removed.bytes
	}
	if _, ok := figures[totalPositionDeletes]; ok {
		figures[totalPositionDeletes] += c.added.positions - c.removed.positions
	}
	maps.Copy(figures, count(list))
	c.added.describeDeletes("added", figures)
	c.removed.describeDeletes("removed", figures)
	if c.added.files > 0 {
		figures["added-data-files"] = c.added.files
		figures["added-records"] = c.added.rows
		figures["added-files-size"] = c.added.bytes
	}
	if c.removed.files > 0 {
		figures["deleted-data-files"] = c.removed.files
		figures["deleted-records"] = c.removed.rows
		figures["removed-files-size"] = c.removed.bytes
	}
	summary := map[string]string{"operation": c.narrow(operation)}
	for key, n := range figures {
		summary[key] = strconv.FormatInt(n, 10)
	}
	return summary
}

// narrow returns the operation that Iceberg's specification has for the child's changes. Readers of changes skip or
// refuse a snapshot by its operation. Java's writers look for conflicting deletes in both "overwrite" and "delete".
func (c *Child) narrow(operation string) string {
	switch {
	case operation != "overwrite":
		return operation
	case c.added.deleteFiles == 0 && c.removed == tally{}:
		return "append"
	case c.added.files == 0:
		return "delete"
	}
	return operation
}

// count returns the totals that follow from a manifest list. It returns none if a manifest of format 1 lacks counts.
func count(list []iceberg.ManifestFile) map[string]int64 {
	totals := map[string]int64{totalRecords: 0, totalDataFiles: 0, totalDeleteFiles: 0}
	for _, manifest := range list {
		switch {
		case LiveFiles(manifest) < 0 || manifest.AddedRows() < 0 || manifest.ExistingRows() < 0:
			return nil
		case manifest.ManifestContent() == iceberg.ManifestContentData:
			totals[totalDataFiles] += LiveFiles(manifest)
			totals[totalRecords] += manifest.AddedRows() + manifest.ExistingRows()
		default:
			totals[totalDeleteFiles] += LiveFiles(manifest)
		}
	}
	return totals
}

// inheritedTotals returns the parent's totals that do not follow from its manifest list.
func (c *Child) inheritedTotals(ctx context.Context) map[string]int64 {
	keys := []string{totalFilesSize, totalPositionDeletes, totalEqualityDeletes}
	totals := map[string]int64{}
	if parent := c.m.Current(); parent != nil {
		for _, key := range keys {
			if n, err := strconv.ParseInt(parent.Summary[key], 10, 64); err == nil && n >= 0 {
				totals[key] = n
			}
		}
	}
	if n, ok := count(c.inherited)[totalDeleteFiles]; ok && n == 0 {
		totals[totalPositionDeletes], totals[totalEqualityDeletes] = 0, 0
	}
	if len(totals) < len(keys) {
		maps.Copy(totals, recount(ctx, c.fs, c.inherited))
	}
	return totals
}

// recount returns nil if the manifests are too large or unreadable. A missing figure is no reason to fail a commit.
func recount(ctx context.Context, fs format.Files, list []iceberg.ManifestFile) map[string]int64 {
	var size int64
	for _, manifest := range list {
		size += manifest.Length()
	}
	if len(list) > recountManifestsMax || size > recountBytesMax {
		return nil
	}
	totals := map[string]int64{totalFilesSize: 0, totalPositionDeletes: 0, totalEqualityDeletes: 0}
	for _, manifest := range list {
		err := EachLiveFile(ctx, fs, manifest, func(f iceberg.DataFile) {
			totals[totalFilesSize] += f.FileSizeBytes()
			switch f.ContentType() {
			case iceberg.EntryContentPosDeletes:
				totals[totalPositionDeletes] += f.Count()
			case iceberg.EntryContentEqDeletes:
				totals[totalEqualityDeletes] += f.Count()
			}
		})
		if err != nil {
			return nil
		}
	}
	return totals
}
