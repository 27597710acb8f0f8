package credential

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// Authority is a certificate authority whose certificates devices may sign in with. It is safe for concurrent use.
type Authority struct {
	name    string
	mapping Mapping // the tenant, fabric, roles and attributes that its certificates get
	trust   atomic.Pointer[trustStore]
}

// trustStore is one loaded version of an authority's CA certificates and revocation lists.
type trustStore struct {
	roots         *x509.CertPool
	revoked       map[revocation]bool
	untilReplaced context.Context // cancelled when Load installs the next version
	markReplaced  context.CancelFunc
}

// revocation identifies a certificate as a revocation list does.
type revocation struct{ issuer, serial string }

// NewAuthority returns an authority that accepts no certificate until Load has succeeded.
func NewAuthority(name string, m Mapping) (*Authority, error) {
	m.Fabric = cmp.Or(m.Fabric, systemFabric)
	a := &Authority{name: name, mapping: m}
	a.trust.Store(newTrustStore())
	return a, m.Validate()
}

const systemFabric = "_system"

func newTrustStore() *trustStore {
	t := &trustStore{roots: x509.NewCertPool(), revoked: map[revocation]bool{}}
	t.untilReplaced, t.markReplaced = context.WithCancel(context.Background())
	return t
}

// Load replaces the certificates of the authority, in PEM, and its files of revocation lists, each in PEM or DER. It changes
// nothing if it fails. A list stays in force after its next update is due, so that a network partition does not lock out a
// location's devices.
func (a *Authority) Load(certificates []byte, listFiles ...[]byte) error {
	t := newTrustStore()
	blocks, err := pemBlocks(certificates, "CERTIFICATE")
	if err != nil {
		return err
	}
	signers, err := x509.ParseCertificates(bytes.Join(blocks, nil))
	if err != nil {
		return fmt.Errorf("reading the certificates of the authority: %w", err)
	}
	for _, c := range signers {
		t.roots.AddCert(c)
	}
	for _, file := range listFiles {
		lists := [][]byte{file}
		if bytes.Contains(file, []byte(pemStart)) {
			if lists, err = pemBlocks(file, "X509 CRL"); err != nil {
				return err
			}
		}
		for _, list := range lists {
			if err := t.addRevocationList(list, signers); err != nil {
				return err
			}
		}
	}
	a.trust.Swap(t).markReplaced()
	return nil
}

const pemStart = "-----BEGIN "

// pemBlocks returns the blocks of one kind. It refuses a damaged block, which pem.Decode would skip.
func pemBlocks(text []byte, kind string) (blocks [][]byte, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == kind {
			blocks = append(blocks, block.Bytes)
		}
	}
	if begun := bytes.Count(text, []byte(pemStart+kind+"-")); len(blocks) == 0 || len(blocks) < begun {
		return nil, fmt.Errorf("the file has no block %s, or a damaged one: want a complete PEM file", kind)
	}
	return blocks, nil
}

func (t *trustStore) addRevocationList(der []byte, signers []*x509.Certificate) error {
	list, err := x509.ParseRevocationList(der)
	if err != nil {
		return fmt.Errorf("reading the revocation list, which must be of version 2: %w", err)
	}
	i := slices.IndexFunc(signers, func(c *x509.Certificate) bool { return list.CheckSignatureFrom(c) == nil })
	if i < 0 {
		return errors.New("no certificate of the authority has signed the revocation list: add its signer to the ca file")
	}
	for _, entry := range list.RevokedCertificateEntries {
		t.revoked[revocation{string(signers[i].RawSubject), entry.SerialNumber.String()}] = true
	}
	return nil
}

// verify returns the chains that lead from a client's certificate to the authority.
func (t *trustStore) verify(presented []*x509.Certificate, now time.Time) ([][]*x509.Certificate, error) {
	intermediates := x509.NewCertPool()
	for _, c := range presented[1:] {
		intermediates.AddCert(c)
	}
	return presented[0].Verify(x509.VerifyOptions{Roots: t.roots, Intermediates: intermediates, CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
}

// isRevoked reports whether a list names any certificate of the chains.
func (t *trustStore) isRevoked(chains [][]*x509.Certificate) bool {
	return slices.ContainsFunc(slices.Concat(chains...), func(c *x509.Certificate) bool {
		return t.revoked[revocation{string(c.RawIssuer), c.SerialNumber.String()}]
	})
}
