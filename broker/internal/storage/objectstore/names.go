package objectstore

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

const (
	// SmallBytesMax is the size limit of Load and Replace.
	SmallBytesMax = 16 << 20
	nameBytesMax  = 512
)

// BackupsPrefix begins the names of the manifests of all clusters' backups.
const BackupsPrefix = "backups/"

// ClusterPrefix begins the names of a cluster's objects.
func ClusterPrefix(clusterID string) string { return clusterID + "/" }

// OwnerName names the object that says which copy of a cluster may write under its prefix.
func OwnerName(clusterID string) string { return ClusterPrefix(clusterID) + "owner" }

// ChallengeName names the object that a starting broker overwrites to make a running owner renew the owner object. Its
// content is random.
func ChallengeName(clusterID string) string { return ClusterPrefix(clusterID) + "challenge" }

// TablesPrefix begins the names of the files of a cluster's tables in the built-in catalog.
func TablesPrefix(clusterID string) string { return ClusterPrefix(clusterID) + "tables/" }

// TopicPrefix begins the names of a topic's objects.
func TopicPrefix(clusterID string, topicID [16]byte) string {
	return ClusterPrefix(clusterID) + hex.EncodeToString(topicID[:]) + "/"
}

// PartitionPrefix begins the names of a partition's objects.
func PartitionPrefix(clusterID string, topicID [16]byte, partition int32) string {
	return TopicPrefix(clusterID, topicID) + strconv.Itoa(int(partition)) + "/"
}

// CheckName refuses names that could leave the store's prefix. Names can come from manifests and from users.
func CheckName(name string) error {
	valid := len(name) <= nameBytesMax &&
		!strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == '\\' })
	for part := range strings.SplitSeq(name, "/") {
		valid = valid && part != "" && part[0] != '.'
	}
	if !valid {
		return fmt.Errorf("invalid object name %.100q", name)
	}
	return nil
}

// CheckPrefix refuses a prefix that no valid name has.
func CheckPrefix(prefix string) error {
	if CheckName(prefix+"x") != nil {
		return fmt.Errorf("invalid object prefix %.100q", prefix)
	}
	return nil
}
