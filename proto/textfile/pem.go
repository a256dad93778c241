package textfile

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// ErrCorruptPEM describes a part of a certificate that is neither whole nor commented out.
var ErrCorruptPEM = errors.New("the PEM block is incomplete or corrupt")

const pemBegin = "-----BEGIN "

var (
	plainLines = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n")
	// partOfPEM matches a marker, also one whose dashes a word processor has changed. It also matches the first line
	// of a certificate's base64, which begins with the tag and the length of a DER sequence. A fingerprint does not.
	partOfPEM = regexp.MustCompile(`-----(BEGIN|END)|(BEGIN|END) CERTIFICATE\p{Pd}|^MI[A-Za-z0-9+/]{58,}=*$`)
)

// pemPart is a PEM block, or else a line that belongs to none.
type pemPart struct {
	line  int // where it begins
	block *pem.Block
	text  string
}

// splitPEM finds the blocks that begin a line or directly follow another block. It ignores white space and byte-order
// marks. Any other text before a marker, such as a comment sign, disables the block.
func splitPEM(text []byte) (parts []pemPart) {
	for rest, line := plainLines.Replace(string(text)), 1; rest != ""; {
		first, after, _ := strings.Cut(rest, "\n")
		part := pemPart{line: line, text: strings.TrimSpace(first)}
		if strings.HasPrefix(part.text, pemBegin) {
			if block, afterBlock := cutBlock(rest); block != nil {
				part.block, after = block, afterBlock
			}
		}
		parts = append(parts, part)
		line += strings.Count(rest[:len(rest)-len(after)], "\n")
		rest = after
	}
	return parts
}

// cutBlock returns nil if the first block of the text is malformed.
func cutBlock(text string) (_ *pem.Block, rest string) {
	_, rest, _ = strings.Cut(text, pemBegin)
	label, rest, _ := strings.Cut(rest, "-----")
	body, rest, _ := strings.Cut(rest, "-----")
	rest, ends := strings.CutPrefix(rest, "END "+label+"-----")
	der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
	if !ends || err != nil || strings.Contains(label, "\n") {
		return nil, ""
	}
	return &pem.Block{Type: label, Bytes: der}, rest
}

// NormalizePEM rewrites PEM text as people save and paste it into the strict form that package encoding/pem reads.
func NormalizePEM(text []byte) (strict []byte) {
	for _, part := range splitPEM(text) {
		if part.block != nil {
			strict = append(strict, pem.EncodeToMemory(part.block)...)
		} else {
			strict = append(append(strict, part.text...), '\n')
		}
	}
	return strict
}

// ParseCertificates returns the certificates in PEM text, and an error with the line for everything else that looks
// like a part of one.
func ParseCertificates(text []byte) (certs []*x509.Certificate, unused []error) {
	reported := false // the block that the current line continues
	for _, part := range splitPEM(text) {
		var err error
		switch {
		case part.block != nil && part.block.Type == "CERTIFICATE":
			var cert *x509.Certificate
			if cert, err = x509.ParseCertificate(part.block.Bytes); err == nil {
				certs = append(certs, cert)
			} else if _, cut := asn1.Unmarshal(part.block.Bytes, new(asn1.RawValue)); cut != nil {
				err = ErrCorruptPEM
			}
		case part.block != nil:
			if strings.Contains(part.block.Type, "CERTIFICATE") || part.block.Type == "PKCS7" {
				err = fmt.Errorf("the PEM block's type is %.40q, not CERTIFICATE", part.block.Type)
			}
		case !partOfPEM.MatchString(part.text):
			continue
		case strings.Index(part.text, pemBegin) > 0:
			err = errors.New("the PEM block is commented out, or follows other text on its line")
		case !reported || strings.HasPrefix(part.text, pemBegin):
			err = ErrCorruptPEM
		}
		reported = part.block == nil && !strings.Contains(part.text, "END ")
		if err != nil {
			unused = append(unused, fmt.Errorf("line %d: %w", part.line, err))
		}
	}
	return certs, unused
}

// CertPool returns the certificates in PEM text, and fails if there is none.
func CertPool(text []byte) (*x509.CertPool, error) {
	certs, unused := ParseCertificates(text)
	if len(certs) == 0 {
		return nil, withFirst(errors.New("there is no certificate in it"), unused)
	}
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool, nil
}

// KeyPair parses a chain of certificates and its private key from PEM text.
func KeyPair(chain, key []byte) (tls.Certificate, error) {
	pair, err := tls.X509KeyPair(NormalizePEM(chain), NormalizePEM(key))
	if err != nil {
		_, unused := ParseCertificates(chain)
		return pair, withFirst(err, unused)
	}
	return pair, nil
}

func withFirst(err error, unused []error) error {
	if len(unused) == 0 {
		return err
	}
	return fmt.Errorf("%w (%w)", err, unused[0])
}
