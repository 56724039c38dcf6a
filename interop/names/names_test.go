package names

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/longtest"
	"understudy/internal/platform/javatext"
	"understudy/internal/security/authentication"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/access"
)

// question is one input for both sides. ours is "" with an error, as Java's is with an exception.
type question struct {
	kind   string
	values [][]byte
	ours   string
	failed bool
}

func (q *question) String() string {
	out := q.kind
	for _, value := range q.values {
		out += fmt.Sprintf(" %q", value)
	}
	return out
}

// ask returns the answers of testdata/JavaNames.java.
func ask(t *testing.T, questions []question) []string {
	t.Helper()
	t.Setenv("CLASSPATH", foreign.CompileJava(t, foreign.Kafka39, "testdata/JavaNames.java"))
	var in strings.Builder
	for _, q := range questions {
		in.WriteString(q.kind)
		for _, value := range q.values {
			in.WriteString(" " + hex.EncodeToString(value))
		}
		in.WriteByte('\n')
	}
	command := foreign.Java(t.Context(), t, foreign.Kafka39, "JavaNames")
	command.Stdin = strings.NewReader(in.String())
	out, err := command.Output()
	if err != nil {
		t.Fatal(err)
	}
	answers := strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
	if len(answers) != len(questions) {
		t.Fatalf("%d answers to %d questions", len(answers), len(questions))
	}
	return answers
}

func TestNamesAsInJava(t *testing.T) {
	longtest.Require(t)
	random := rand.New(rand.NewPCG(1, 2))
	var questions []question
	for range 3000 {
		questions = append(questions, aText(random), anAddress(random), aSubject(t, random), aRule(random))
	}
	different := 0
	for i, answer := range ask(t, questions) {
		q := &questions[i]
		theirs, err := hex.DecodeString(answer[1:])
		failed := answer[0] == '!'
		if failed != q.failed || !failed && (err != nil || string(theirs) != q.ours) {
			if different++; different <= 30 {
				t.Errorf("%s is %q here (failed: %v), and %q (%s) in Java", q, q.ours, q.failed, theirs, answer[:min(len(answer), 40)])
			}
		}
	}
	if different > 30 {
		t.Errorf("%d names differ", different)
	}
}

// aText is a string of a request: characters of all lengths, and damaged ones.
func aText(random *rand.Rand) question {
	var encoded []byte
	for range random.IntN(6) {
		switch random.IntN(4) {
		case 0:
			encoded = append(encoded, byte(random.IntN(256)))
		case 1:
			encoded = append(encoded, []byte{0xc0, 0xe0, 0xe1, 0xed, 0xf0, 0xf1, 0xf4, 0xf5}[random.IntN(8)], byte(0x80+random.IntN(0x40)))
		case 2:
			encoded = append(encoded, byte(0x80+random.IntN(0x40)))
		default:
			encoded = append(encoded, string([]rune{'a', 'é', '日', '🎵'}[random.IntN(4)])...)
		}
	}
	return question{kind: "text", values: [][]byte{encoded}, ours: javatext.Decode(encoded)}
}

func anAddress(random *rand.Rand) question {
	ip := make(net.IP, []int{4, 16}[random.IntN(2)])
	binary.BigEndian.PutUint32(ip, random.Uint32())
	if len(ip) == 16 {
		for i := range ip {
			ip[i] = byte(random.IntN(256)) * byte(random.IntN(2))
		}
		if random.IntN(4) == 0 { // of one network only
			ip[0], ip[1] = 0xfe, 0x80
			zone := 1 + random.IntN(100)
			return question{kind: "zone", values: [][]byte{ip, {byte(zone)}}, ours: access.HostOf(&net.TCPAddr{IP: ip, Zone: strconv.Itoa(zone)})}
		}
	}
	return question{kind: "address", values: [][]byte{ip}, ours: access.HostOf(&net.TCPAddr{IP: ip})}
}

var attributes = []asn1.ObjectIdentifier{
	{2, 5, 4, 3}, {2, 5, 4, 6}, {2, 5, 4, 7}, {2, 5, 4, 8}, {2, 5, 4, 9}, {2, 5, 4, 10}, {2, 5, 4, 11}, {2, 5, 4, 5}, {2, 5, 4, 12},
	{0, 9, 2342, 19200300, 100, 1, 1}, {0, 9, 2342, 19200300, 100, 1, 25}, {1, 2, 840, 113549, 1, 9, 1},
}

// aSubject is the subject of a certificate, with values in all types of text that old and new
// authorities use.
func aSubject(t *testing.T, random *rand.Rand) question {
	t.Helper()
	var name pkix.RDNSequence
	for range 1 + random.IntN(4) {
		var set pkix.RelativeDistinguishedNameSET
		for range 1 + random.IntN(6)/5 {
			tag := []int{asn1.TagUTF8String, asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagBMPString}[random.IntN(7)]
			var value []byte
			for range random.IntN(5) {
				value = append(value, []string{"a", "B", " ", ",", "=", "+", "#", `"`, `\`, "<", ">", ";", "/", "é", "日", "\r", "\n", "\t", "*", "\x00"}[random.IntN(20)]...)
			}
			if tag == asn1.TagBMPString {
				wide := make([]byte, 0, 2*len(value))
				for _, b := range value {
					wide = append(wide, 0, b)
				}
				value = wide
			}
			set = append(set, pkix.AttributeTypeAndValue{Type: attributes[random.IntN(len(attributes))], Value: asn1.RawValue{Tag: tag, Bytes: value}})
		}
		name = append(name, set)
	}
	encoded, err := asn1.Marshal(name)
	if err != nil {
		t.Fatal(err)
	}
	return question{kind: "subject", values: [][]byte{encoded}, ours: keystore.Subject(&x509.Certificate{RawSubject: encoded})}
}

// aRule is a value of ssl.principal.mapping.rules, and a subject for it.
func aRule(random *rand.Rand) question {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	var rules []string
	for range 1 + random.IntN(3) {
		if random.IntN(6) == 0 {
			rules = append(rules, pick("DEFAULT", " DEFAULT ", "", "default", "RULE:x"))
			continue
		}
		pattern := pick("^", "") + pick("CN=(.*?),OU=(.*?),.*", "CN=([^,]+).*", "(.*)", ".*", "CN=(?!evil)(.*)", "CN=(?<name>[^,]*),?(.*)", `.*CN=(\w+).*`, "CN=((a|b)+)(,.*)?", `CN=a\/b.*`, "(", "CN=(?i:ALICE)(.*)") + pick("$", "")
		replacement := ""
		for range 1 + random.IntN(4) {
			replacement += pick("$1", "$2", "$3", "$0", "$12", "${name}", `\/`, `\\`, `\$`, "x", "@", " ", "é", "$")
		}
		rules = append(rules, "RULE:"+pattern+"/"+replacement+"/"+pick("", "", "L", "U", "X"))
	}
	text := strings.Join(rules, pick(",", ", ", " ,"))
	if strings.Trim(text, ", ") == "" {
		text = "DEFAULT"
	}
	subject := pick("CN=alice,OU=x,C=DE", "CN=alice", "CN=evil,OU=x", "CN=a/b,O=c", "CN=ab,OU=y,O=z", "OU=x,CN=Straße İI,C=DE", "", "CN=ΑΒ", `CN=a\,b,OU=c\+d,O=e`)
	q := question{kind: "rule", values: [][]byte{[]byte(text), []byte(subject)}}
	parsed, err := authentication.ParsePrincipalRules(text)
	if err == nil {
		q.ours, err = parsed.Apply(subject)
	}
	q.failed = err != nil
	return q
}
