package guarantees

import (
	"go/ast"
	"go/parser"
	"go/token"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// sentences returns the constants of sentences.go.
func sentences(t *testing.T) (all []Sentence) {
	file, err := parser.ParseFile(token.NewFileSet(), "sentences.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		if literal, ok := node.(*ast.BasicLit); ok {
			text, err := strconv.Unquote(literal.Value)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, Sentence(text))
		}
	}
	return all
}

func TestEverySentenceIsOnThePage(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	link := regexp.MustCompile(`\[([^]]*)]\([^)]*\)`)
	text := strings.Join(strings.Fields(link.ReplaceAllString(string(page), "$1")), " ")
	for _, sentence := range sentences(t) {
		if !strings.Contains(text, string(sentence)) {
			t.Errorf("docs/guarantees.md does not say %q: change the quote, or remove what it allows", sentence)
		}
	}
}

func TestEveryAllowanceCitesASentence(t *testing.T) {
	cited, random := map[Sentence]bool{}, rand.New(rand.NewPCG(1, 1))
	for range 3000 {
		p := Partition{
			Brokers: 3 + random.IntN(2), Controller: random.IntN(4), Replicas: []int{1, 2, 3}, MinInsync: 1 + random.IntN(2),
			Acks1: random.IntN(2) == 0, Unclean: random.IntN(50) == 0,
			Session: second(18), ReplicaWait: second(10), CatchUp: second(3), LagTime: second(30), LagMax: second(1),
		}
		promises := Promise(p, randomFaults(random, p.Brokers))
		for _, pause := range promises.Pauses {
			cited[pause.Because] = true
		}
		for _, loss := range append(promises.AcksAll, promises.Acks1...) {
			cited[loss.Because] = true
		}
	}
	for _, sentence := range sentences(t) {
		if !cited[sentence] {
			t.Errorf("nothing cites %q", sentence)
		}
		delete(cited, sentence)
	}
	for sentence := range cited {
		t.Errorf("an allowance cites %q, which is not in sentences.go", sentence)
	}
}

func randomFaults(random *rand.Rand, brokers int) (faults []Fault) {
	kinds := []Kind{Stop, Kill, PowerLoss, DiskLoss, Freeze, Hang, Isolation, Cut, Lag, Slow, Sick, EnsembleDown, EnsembleLeader}
	times := []float64{0.02, 2, 40, 200}
	for range 1 + random.IntN(4) {
		from := times[random.IntN(len(times)-1)]
		f := fault(kinds[random.IntN(len(kinds))], 1+random.IntN(brokers), from, from+times[random.IntN(len(times))])
		switch f.Kind {
		case Cut:
			f.Other = 1 + f.Broker%brokers
		case Sick:
			f.Other = random.IntN(2) * (1 + f.Broker%brokers)
		case EnsembleDown, EnsembleLeader:
			f.Broker = 0
		}
		faults = append(faults, f)
	}
	return faults
}
