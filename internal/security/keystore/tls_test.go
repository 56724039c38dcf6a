package keystore

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"net"
	"testing"

	"understudy/internal/checks/must"
)

// TestSubject compares names with those that Java 17 prints for the same certificates.
func TestSubject(t *testing.T) {
	for _, test := range []struct{ java, encoded string }{
		{`CN=alice,OU=b,OU=a,O=Ex\, Inc.,L=Altona,ST=Hamburg,C=DE`, "306b310b30090603550406130244453110300e06035504080c0748616d62757267310f300d06035504070c06416c746f6e613111300f060355040a0c0845782c20496e632e310a3008060355040b0c0161310a3008060355040b0c0162310e300c06035504030c05616c696365"},
		{`CN=a\=b\#c \"q\" \\ x\<y\>\;\+z,UID=u1,DC=example,DC=org`, "306031133011060a0992268993f22c64011916036f726731173015060a0992268993f22c64011916076578616d706c6531123010060a0992268993f22c6401010c027531311c301a06035504030c13613d62236320227122205c20783c793e3b2b7a"},
		{`CN=\ lead and trail\ ,1.2.840.113549.1.9.1=#16056140622e63,2.5.4.5=#13023132`, "303e310b30090603550405130231323114301206092a864886f70d01090116056140622e633119301706035504030c10206c65616420616e6420747261696c20"},
		{`O=日本,CN=Jürgen Ä`, "30263113301106035504030c0a4ac3bc7267656e20c384310f300d060355040a0c06e697a5e69cac"},
		{`C=DE,CN=x+OU=multi`, "30273118300806035504030c0178300c060355040b0c056d756c7469310b3009060355040613024445"},
		{`CN=\#hash,2.5.4.17=#0c0131,STREET=Main 1,2.5.4.12=#0c024472`, "303a310b3009060355040c0c024472310f300d06035504090c064d61696e2031310a300806035504110c0131310e300c06035504030c052368617368"},
	} {
		encoded, err := hex.DecodeString(test.encoded)
		must.NoError(t, err)
		if name := Subject(&x509.Certificate{RawSubject: encoded}); name != test.java {
			t.Errorf("%s, want %s", name, test.java)
		}
	}
}

func TestVerifyHost(t *testing.T) {
	named := func(name string, alternatives ...string) *x509.Certificate {
		return &x509.Certificate{Raw: []byte{0}, Subject: pkix.Name{CommonName: name}, DNSNames: alternatives}
	}
	address := named("a")
	address.IPAddresses = []net.IP{net.IPv4(10, 0, 0, 1)}
	for _, test := range []struct {
		certificate *x509.Certificate
		host        string
		valid       bool
	}{
		{named("a.example"), "a.example", true}, // as keytool makes it without options
		{named("10.0.0.1"), "10.0.0.1", true},
		{named("*.example"), "a.example", true},
		{named("a.example"), "b.example", false},
		{named(""), "b.example", false},
		{named("a.example", "b.example"), "a.example", false}, // the alternatives replace the name
		{named("a.example", "b.example"), "b.example", true},
		{address, "10.0.0.1", true},
		{address, "a", true}, // only names of hosts replace the common name
		{address, "b", false},
		{address, "10.0.0.2", false},
		{named("10.0.0.1", "a"), "10.0.0.1", false},
		{named("Kafka_1"), "kafka_1", true},
		{named("", "kafka-*.example"), "kafka-1.example", true},
		{named("", "kafka-*.example"), "zk-1.example", false},
		{named("", "kafka-*.example"), "kafka-1.b.example", false},
		{named("", "a.*"), "a.example", false},
		{named("*"), "a", false},
		{named("?.example"), "a.example", false},
	} {
		if err := VerifyHost(test.certificate, test.host); (err == nil) != test.valid {
			t.Errorf("%s with %v for %s: %v", test.certificate.Subject.CommonName, test.certificate.DNSNames, test.host, err)
		}
	}
}
