package keystore

import (
	"crypto/x509"
	"fmt"
	"os"
	"slices"
)

// storeBytesMax bounds a file that an administrator names while a server runs.
const storeBytesMax = 16 << 20

// Changes says how a new certificate may differ from the one that it replaces.
type Changes struct {
	Subject bool // it may have another subject, which is the server's name in access control lists
	Names   bool // it may lack alternative names, which clients check
}

// ChangeError refuses a certificate that differs too much. It quotes nothing of the new files.
type ChangeError string

func (e ChangeError) Error() string { return string(e) }

const errOutOfDate = ChangeError("the certificate has expired or is not valid yet; name a key store with one that is valid now")

// Check reports whether other files can take the place of the present ones.
func (e *Endpoint) Check(files Files, allowed Changes) error {
	next, err := e.read(files)
	if err != nil {
		return err
	}
	present := e.keys.Store()
	if e.keys.watches(files) { // their content comes into use anyway, unless this refuses it
		return e.config.acceptsOverwritten(present, next)
	}
	if next.outOfDate() && (e.config.AmongEquals || !present.outOfDate()) {
		return errOutOfDate
	}
	if e.config.AmongEquals && present.trusts(present) { // the others are taken to have the same authorities
		if !present.trusts(next) {
			return ChangeError("the other servers would not trust the new certificate; put its whole chain into the key store, or add its authority to the trust stores first")
		}
		if !next.trusts(present) {
			return ChangeError("the new trust store does not accept the present certificate; keep its authority next to the new one until all key stores are renewed")
		}
	}
	if e.config.ToItself {
		if _, err := next.checkOwn(e.config.ClientAuth); err != nil {
			return err // the next start would fail
		}
	}
	for i := range present.Certificates {
		if err := keeps(next, present.Certificates[i].Leaf, allowed); err != nil {
			return err
		}
	}
	return nil
}

// Use reads files, which then take the place of the present ones. After an error those stay in use.
func (e *Endpoint) Use(files Files) error {
	stamps := files.stamps()
	store, err := e.read(files)
	if err == nil {
		err = e.keys.replace(files, store, stamps, e.config.keepsServersConnected)
	}
	return err
}

// read does not open a new path that could block or never end.
func (e *Endpoint) read(files Files) (*Store, error) {
	for _, path := range []string{files.KeyPath, files.TrustPath} {
		info, err := os.Stat(path)
		if path != e.config.Keys.KeyPath && path != e.config.Keys.TrustPath && err == nil && (!info.Mode().IsRegular() || info.Size() > storeBytesMax) {
			return nil, fmt.Errorf("%s is no regular file of at most %d bytes", path, storeBytesMax)
		}
	}
	store, err := files.Read()
	if err == nil && len(store.Certificates) == 0 {
		err = ChangeError("a server needs a key store")
	}
	return store, err
}

// keeps checks that a store has a successor of a certificate (Kafka: SslFactory.CertificateEntries).
func keeps(next *Store, old *x509.Certificate, allowed Changes) (err error) {
	for i := range next.Certificates {
		leaf := next.Certificates[i].Leaf
		lacks := func(name string) bool { return !slices.Contains(alternativeNames(leaf), name) }
		switch {
		case !allowed.Subject && Subject(leaf) != Subject(old):
			err = ChangeError("the new certificate has another subject; to allow that, set ssl.allow.dn.changes=true")
		case !allowed.Names && slices.ContainsFunc(alternativeNames(old), lacks):
			err = ChangeError("the new certificate lacks an alternative name of the present one; to allow that, set ssl.allow.san.changes=true")
		default:
			return nil
		}
	}
	return err
}

func alternativeNames(c *x509.Certificate) []string {
	names := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, address := range c.IPAddresses {
		names = append(names, address.String())
	}
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	return names
}
