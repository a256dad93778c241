package secure

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"
)

var (
	errDamaged     = errors.New("a PEM block is incomplete or corrupt")
	errOtherGossip = errors.New("it has none of the keys that the brokers use: restore the current key, " +
		"and rotate it in steps")
	errOtherCluster = errors.New("the CA and the gossip key both belong to another cluster")
)

// Reload is ReloadFor without needs.
func (i *Identity) Reload() (changed bool, err error) { return i.ReloadFor(Needs{}) }

// ReloadFor reads the files again and says whether anything in use has changed. The error names the files that were
// refused. Their previous contents stay in use, and every call checks them anew, because somebody may be replacing the
// files one by one. The other files are taken regardless, so that a bad certificate cannot delay the removal of a CA.
//
// The sessions of clients whose CA was removed end only when a further call finds the same ca.crt, because a
// half-written bundle can be well-formed.
func (i *Identity) ReloadFor(needs Needs) (changed bool, err error) {
	old := i.current.Load()
	r := reload{dir: i.dir, needs: needs, now: time.Now(), old: old, next: *old, refused: map[string]error{}}
	r.read()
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
	if damaged(r.next.bundle) {
		r.refuseCAs(errDamaged)
	}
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
		r.next.cert = r.old.cert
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
	if r.regression(&r.next, r.old) != nil { // such files agree with each other, so checkCertificates would take them
		r.refuseCAs(errOtherCluster)
	}
}

// checkCertificates takes both the CAs and the certificate if it can, or else the CAs, or else the certificate.
func (r *reload) checkCertificates() {
	err := r.regression(&r.next, &r.next)
	if err == nil {
		return
	}
	if casErr := r.regression(&r.next, r.old); casErr != nil {
		r.refuseCAs(fmt.Errorf("it would reject this broker's own certificate: %w", casErr))
		if r.regression(r.old, &r.next) == nil {
			return
		}
	}
	r.refusePair(err)
}

// regression combines the CAs of one material with the certificate of another, and returns the first check that this
// fails while the files in use pass it. So a single broker can renew a certificate that no other broker would accept.
func (r *reload) regression(cas, pair *material) error {
	m := &material{bundle: cas.bundle, cas: cas.cas, cert: pair.cert}
	if m.sameTLS(r.old) {
		return nil
	}
	before := r.old.check(r.needs, r.now)
	for n, err := range m.check(r.needs, r.now) {
		if err != nil && before[n] == nil {
			return err
		}
	}
	return nil
}
