package secure

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

var (
	errOtherGossip = errors.New("it has none of the keys that the brokers use: restore the current key, " +
		"and rotate it in steps")
	errOtherCluster = errors.New("the CA and the gossip key both belong to another cluster")
)

// Reload is ReloadFor without needs.
func (i *Identity) Reload() (changed bool, err error) { return i.ReloadFor(Needs{}) }

// ReloadFor reads the files again and says whether anything in use has changed. It refuses a file only if the broker
// would be worse off with it than with the one in use, and the error names those files. Every call compares them anew,
// because certificates become valid and expire, and somebody may be replacing the files one by one. The other files
// are taken regardless, so that a bad certificate cannot delay the removal of a CA.
//
// The sessions of clients whose CA was removed end only when a further call finds the same ca.crt, because a
// half-written bundle can be well-formed.
func (i *Identity) ReloadFor(needs Needs) (changed bool, err error) {
	old := i.current.Load()
	r := reload{dir: i.dir, needs: needs, now: time.Now(), old: old, next: *old, refused: map[string]error{}}
	r.read()
	r.checkBundle()
	r.checkGossip()
	r.checkCertificates()
	changed = !r.next.sameTLS(old) || !slices.EqualFunc(r.next.gossip, old.gossip, bytes.Equal)
	if changed {
		i.current.Store(new(r.next))
	} else if r.refused[CAFile] == nil {
		i.stable.Store(old)
	}
	refused := slices.DeleteFunc([]error{r.refused[CAFile], r.refused[CertFile], r.refused[GossipFile]},
		func(err error) bool { return err == nil })
	i.refused.Store(&refused)
	return changed, errors.Join(refused...)
}

// Refused has an error for each file that the latest reload did not take.
func (i *Identity) Refused() []error {
	if refused := i.refused.Load(); refused != nil {
		return slices.Clone(*refused)
	}
	return nil
}

// reload is one call of ReloadFor. It reads the files into next, and puts back from old what it refuses.
type reload struct {
	dir     string
	needs   Needs
	now     time.Time
	old     *material
	next    material
	refused map[string]error // by file; CertFile also stands for its key
}

func (r *reload) read() {
	r.refused[CAFile] = r.next.readCAs(r.dir)
	r.refused[CertFile] = r.next.readPair(r.dir)
	r.refused[GossipFile] = r.next.readGossip(r.dir)
}

// checkBundle refuses a ca.crt that has more corrupt blocks than the one in use, and lacks one of its CAs. A root that
// Go does not support, or one that is commented out, is not corrupt. A file with such a root, or with an old corrupt
// block, must still be able to remove a CA.
func (r *reload) checkBundle() {
	inUse, corruptBefore := parseBundle(r.old.bundle)
	kept, corrupt := parseBundle(r.next.bundle)
	isLost := func(ca *x509.Certificate) bool { return !slices.ContainsFunc(kept, ca.Equal) }
	if len(corrupt) > len(corruptBefore) && slices.ContainsFunc(inUse, isLost) {
		r.refuseCAs(fmt.Errorf("a CA that is in use is missing: %w", errors.Join(corrupt...)))
	}
}

func parseBundle(bundle []byte) (cas []*x509.Certificate, corrupt []error) {
	cas, unused := textfile.ParseCertificates(bundle)
	return cas, slices.DeleteFunc(unused, func(err error) bool { return !errors.Is(err, textfile.ErrCorruptPEM) })
}

// refuseCAs, like refusePair, has no effect on a file that is in use already.
func (r *reload) refuseCAs(err error) {
	if !bytes.Equal(r.next.bundle, r.old.bundle) {
		r.next.bundle, r.next.cas = r.old.bundle, r.old.cas
		r.refused[CAFile] = fileError(r.dir, CAFile, err)
	}
}

func (r *reload) refusePair(err error) {
	if !r.next.samePair(r.old) {
		r.next.certs, r.next.cert = r.old.certs, r.old.cert
		r.refused[CertFile] = fileError(r.dir, CertFile, err)
	}
}

// checkGossip asks for only one key in common, because a broker may miss a step of a quick rotation.
func (r *reload) checkGossip() {
	inUse := func(key []byte) bool {
		return slices.ContainsFunc(r.old.gossip, func(old []byte) bool { return bytes.Equal(old, key) })
	}
	if !r.needs.Gossips || slices.ContainsFunc(r.next.gossip, inUse) {
		return
	}
	r.next.gossip = r.old.gossip
	r.refused[GossipFile] = fileError(r.dir, GossipFile, errOtherGossip)
	if r.worse(r.next.withPairOf(r.old), r.old) != nil { // such files agree with each other, and pass checkCertificates
		r.refuseCAs(errOtherCluster)
	}
}

// checkCertificates takes the best combination of the CAs and the certificates. Of equally good ones, it prefers the
// new CAs, and then the new certificate.
func (r *reload) checkCertificates() {
	both := new(r.next)
	best := both
	for _, m := range []*material{both.withPairOf(r.old), r.old.withPairOf(both), r.old} {
		if r.worse(best, m) != nil {
			best = m
		}
	}
	if err := r.worse(both.withPairOf(best), best); err != nil {
		r.refuseCAs(fmt.Errorf("it would reject this broker's own certificate: %w", err))
	}
	if !best.samePair(both) {
		r.refusePair(r.worse(both, best))
	}
}

func (r *reload) worse(m, than *material) error { return m.worseThan(than, r.needs, r.now) }
