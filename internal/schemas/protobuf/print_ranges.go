package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/descriptorpb"
)

// A span is a range of numbers, with both of its ends.
type span struct{ first, last, max int32 }

func (s span) String() string {
	switch s.last {
	case s.first:
		return fmt.Sprint(s.first)
	case s.max:
		return fmt.Sprintf("%d to max", s.first)
	}
	return fmt.Sprintf("%d to %d", s.first, s.last)
}

// messageRanges converts reservations or ranges of extensions. Their ends are exclusive, unlike those of an enum.
func messageRanges[T interface {
	GetStart() int32
	GetEnd() int32
}](ranges []T) (spans []span) {
	for _, r := range ranges {
		spans = append(spans, span{r.GetStart(), r.GetEnd() - 1, int32(protowire.MaxValidNumber)})
	}
	return spans
}

func enumRanges(ranges []*descriptorpb.EnumDescriptorProto_EnumReservedRange) (spans []span) {
	for _, r := range ranges {
		spans = append(spans, span{r.GetStart(), r.GetEnd(), math.MaxInt32})
	}
	return spans
}

// reserved prints the statements of a text as they were written, and otherwise one for each range and name.
func (p *printer) reserved(syntax []ast.Node, spans []span, names []string) {
	for _, node := range syntax {
		if node, ok := node.(*ast.ReservedNode); ok && len(node.Ranges)+len(node.Names) > 0 {
			items := texts(spans[:len(node.Ranges)])
			for _, name := range node.Names {
				items = append(items, quote(name.AsString()))
			}
			p.line("reserved " + strings.Join(items, ", ") + ";")
			spans, names = spans[len(node.Ranges):], nil
		}
	}
	for _, s := range sortedIf(p.sorted, spans, func(a, b span) int { return cmp.Compare(a.first, b.first) }) {
		p.line("reserved " + s.String() + ";")
	}
	for _, name := range sortedIf(p.sorted, names, strings.Compare) {
		p.line("reserved " + quote(name) + ";")
	}
}

func (p *printer) extensionRanges(b body) {
	ranges := sortedIf(p.sorted, b.ExtensionRange, func(a, b *descriptorpb.DescriptorProto_ExtensionRange) int {
		return cmp.Compare(a.GetStart(), b.GetStart())
	})
	var counts []int // of the ranges in each statement
	for _, node := range b.syntax {
		if node, ok := node.(*ast.ExtensionRangeNode); ok {
			counts = append(counts, len(node.Ranges))
		}
	}
	if counts == nil {
		counts = slices.Repeat([]int{1}, len(ranges))
	}
	for _, count := range counts {
		p.bracketed("extensions "+strings.Join(texts(messageRanges(ranges[:count])), ", "), p.optionsOf(ranges[0].Options), ";")
		ranges = ranges[count:]
	}
}

func texts(spans []span) (items []string) {
	for _, s := range spans {
		items = append(items, s.String())
	}
	return items
}
