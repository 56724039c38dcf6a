package archive

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"

	"understudy/internal/streaming/tiering/catalog"
)

// place is where a segment's objects are in Aiven's layout.
type place struct{ prefix, path string }

// name lacks only the suffix.
func (p place) name() string { return p.prefix + p.path }

func (a *aiven) newPlace(s catalog.Segment) place {
	return place{a.config.Prefix, fmt.Sprintf("%s-%s/%d/%020d-%s", s.Partition.Topic, s.Partition.TopicID, s.Partition.Index, s.First, s.ID)}
}

// Segment.Custom is a section of tagged fields (SegmentCustomMetadataField).
const (
	sizeTag   = iota // varlong: of all three objects
	prefixTag        // compact string
	pathTag          // compact string
)

// custom returns the named fields, or nil for none.
func (p place) custom(fields []string, storedBytes int64) []byte {
	if len(fields) == 0 {
		return nil
	}
	section := []byte{0}
	add := func(name string, tag byte, value []byte) {
		if slices.Contains(fields, name) {
			section[0]++
			section = append(kbin.AppendUvarint(append(section, tag), uint32(len(value))), value...)
		}
	}
	add("REMOTE_SIZE", sizeTag, kbin.AppendVarlong(nil, storedBytes))
	add("OBJECT_PREFIX", prefixTag, kbin.AppendCompactString(nil, p.prefix))
	add("OBJECT_KEY", pathTag, kbin.AppendCompactString(nil, p.path))
	return section
}

// placeOf returns the place of an existing copy. The one in its Custom outlasts a change of the prefix.
func (a *aiven) placeOf(s catalog.Segment) (place, error) {
	p := a.newPlace(s)
	if len(s.Custom) == 0 {
		return p, nil
	}
	section, value := kbin.Reader{Src: s.Custom}, kbin.Reader{}
	for n := section.Uvarint(); n > 0 && section.Ok() && value.Ok(); n-- {
		tag := section.Uvarint()
		value.Src = section.Span(int(section.Uvarint()))
		switch tag {
		case prefixTag:
			p.prefix = value.CompactString()
		case pathTag:
			p.path = value.CompactString()
		}
	}
	if !section.Ok() || !value.Ok() || !strings.HasSuffix(p.path, s.ID.String()) { // never delete another segment's objects
		return place{}, fmt.Errorf("the custom metadata of %s is %w, or that of another plugin", a.newPlace(s).name(), ErrDamaged)
	}
	return p, nil
}
