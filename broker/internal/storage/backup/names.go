package backup

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// Latest stands for the ID of a cluster's newest backup; see latest.go.
const Latest = "latest"

const (
	manifestPrefix = objectstore.BackupsPrefix
	idTime         = "20060102-150405"
)

// manifestPattern captures the backup's ID, the time in it, and the cluster's ID.
var manifestPattern = regexp.MustCompile(`^` + manifestPrefix + `((\d{8}-\d{6})-\d{3}[0-9a-f]{6})\.([^/]+)$`)

// newID returns a unique ID. IDs sort by time, to the millisecond.
func newID(now time.Time) string {
	var random [3]byte
	rand.Read(random[:])
	return fmt.Sprintf("%s-%03d%x", now.UTC().Format(idTime), now.Nanosecond()/1e6, random)
}

func manifestName(id, clusterID string) string { return manifestPrefix + id + "." + clusterID }
func lockName(clusterID string) string         { return objectstore.ClusterPrefix(clusterID) + "backup/lock" }
func dataPrefix(clusterID string) string {
	return objectstore.ClusterPrefix(clusterID) + "backup/data/"
}

// newDataName returns a name for one attempt at one upload.
func newDataName(clusterID string) string { return dataPrefix(clusterID) + rand.Text() }
