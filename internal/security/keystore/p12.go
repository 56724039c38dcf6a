package keystore

import (
	"crypto/x509"

	"understudy/internal/security/keystore/pkcs12"
)

func readPKCS12(data []byte, password, keyPassword string) (*entries, error) {
	store, err := pkcs12.Read(data, password, keyPassword)
	if err != nil {
		return nil, err
	}
	found, byKey := &entries{}, map[string][]*x509.Certificate{}
	for _, c := range store.Certificates {
		if certificate := found.addCertificate(c.DER, c.Trusted); certificate != nil && !c.Trusted && c.ID != "" {
			byKey[c.ID] = append(byKey[c.ID], certificate)
		}
	}
	for _, k := range store.Keys {
		key, err := any(nil), pkcs12.ErrPassword
		if k.PKCS8 != nil {
			key, err = x509.ParsePKCS8PrivateKey(k.PKCS8)
		}
		found.addKey(key, err, byKey[k.ID]...)
		found.trusted = append(found.trusted, byKey[k.ID]...) // so does Java
	}
	return found, nil
}
