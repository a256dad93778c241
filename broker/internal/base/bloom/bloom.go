// Package bloom has a Bloom filter of names, for removing unused objects from a store in bounded memory.
package bloom

import "hash/maphash"

const (
	bytesMin, bytesMax = 64 << 10, 16 << 20
	// probes is how many bits stand for one name.
	probes = 8
)

// Filter always has a name that was added, and rarely one that was not, so its errors keep an unused object and never
// delete a needed one. Each filter has its own seed, so the next one keeps other objects. At its largest, 16 MiB, it
// errs for 2 in 10^10 names if it has a million, and for 2 in 1,000 if it has ten million.
type Filter struct {
	seed maphash.Seed
	bits []byte
}

// New returns a filter of about size bytes, and at most 16 MiB. With 20 bytes for each name it almost never errs.
func New(size int64) *Filter {
	return &Filter{seed: maphash.MakeSeed(), bits: make([]byte, min(bytesMin+size, bytesMax))}
}

// positions derives the numbers of a name's bits from the two halves of one hash.
func (f *Filter) positions(name string) (bits [probes]uint64) {
	hash := maphash.String(f.seed, name)
	first, step := hash>>32, uint64(uint32(hash)|1)
	for i := range bits {
		bits[i] = (first + uint64(i)*step) % (8 * uint64(len(f.bits)))
	}
	return bits
}

// Add adds a name.
func (f *Filter) Add(name string) {
	for _, bit := range f.positions(name) {
		f.bits[bit/8] |= 1 << (bit % 8)
	}
}

// MayHave returns false only for a name that was not added.
func (f *Filter) MayHave(name string) bool {
	for _, bit := range f.positions(name) {
		if f.bits[bit/8]&(1<<(bit%8)) == 0 {
			return false
		}
	}
	return true
}
