package backup

import "hash/maphash"

const (
	filterBytesMin, filterBytesMax = 64 << 10, 16 << 20
	// filterProbes is how many bits stand for one name.
	filterProbes = 8
)

// nameFilter is a Bloom filter of object names. It always has a name that was added, and rarely one that was not, so
// its errors keep an unused object and never delete a needed one. Each filter has its own seed, so the next one keeps
// other objects. At filterBytesMax it errs for 2 in 10^10 names if it has a million, and for 2 in 1,000 if it has ten
// million.
type nameFilter struct {
	seed maphash.Seed
	bits []byte
}

// newNameFilter returns a filter for manifests of some stored size. A name and its checksum take about 20 bytes there.
func newNameFilter(manifestBytes int64) *nameFilter {
	return &nameFilter{seed: maphash.MakeSeed(), bits: make([]byte, min(filterBytesMin+manifestBytes, filterBytesMax))}
}

// positions derives the numbers of a name's bits from the two halves of one hash.
func (f *nameFilter) positions(name string) (bits [filterProbes]uint64) {
	hash := maphash.String(f.seed, name)
	first, step := hash>>32, uint64(uint32(hash)|1)
	for i := range bits {
		bits[i] = (first + uint64(i)*step) % (8 * uint64(len(f.bits)))
	}
	return bits
}

func (f *nameFilter) add(name string) {
	for _, bit := range f.positions(name) {
		f.bits[bit/8] |= 1 << (bit % 8)
	}
}

func (f *nameFilter) mayHave(name string) bool {
	for _, bit := range f.positions(name) {
		if f.bits[bit/8]&(1<<(bit%8)) == 0 {
			return false
		}
	}
	return true
}
