package edit

import "github.com/apache/iceberg-go"

// memoryBytesMax limits Editor.MemoryBytes. Only long URIs or partition values reach it before FilesMax.
const memoryBytesMax = 256 << 20

// The memory of an Editor besides URIs, bounds and partition values. TestAnEditorStaysWithinItsCharge in the package
// upsert checks these figures.
const fileBytes, partitionBytes, manifestBytes, valueBytes = 320, 448, 256, 64

const keyPrefixBytes = 64

// KeyPrefix returns the part of a key that can be compared with the bounds of a File. It preserves the order of keys,
// but may make them equal.
func KeyPrefix(key []byte) []byte { return key[:min(len(key), keyPrefixBytes)] }

// MemoryBytes estimates what the Editor holds for the manifests and files of the parent.
func (e *Editor) MemoryBytes() int64 { return e.memory }

func manifestMemory(manifest iceberg.ManifestFile) int64 {
	size := manifestBytes + len(manifest.FilePath())
	for _, s := range manifest.Partitions() {
		for _, bound := range []*[]byte{s.LowerBound, s.UpperBound} {
			size += valueBytes
			if bound != nil {
				size += len(*bound)
			}
		}
	}
	return int64(size)
}

func partitionMemory(values map[int][]byte) int64 {
	size := partitionBytes
	for _, value := range values {
		size += valueBytes + len(value)
	}
	return int64(size)
}
