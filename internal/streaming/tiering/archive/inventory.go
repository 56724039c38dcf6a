package archive

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/platform/objectstore"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering/catalog"
)

// Inventory finds copies without a catalog. It needs the permission to list.
type Inventory interface {
	// Partitions returns those that have objects.
	Partitions(ctx context.Context) ([]catalog.Partition, error)
	// Copies returns the copies of a partition that have all their objects, and the others. Only their Partition, ID and
	// First are set.
	Copies(ctx context.Context, p catalog.Partition) (whole, partial []catalog.Segment, err error)
	// Describe completes such a copy from its manifest. If that does not describe it, only Size is added, and it has no Epochs.
	Describe(ctx context.Context, s catalog.Segment) (catalog.Segment, error)
}

const (
	topicPattern = `(?P<topic>[\w.-]+)`
	idPattern    = `(?P<id>[\w-]{22})`
	indexPattern = `(?P<index>\d{1,6})`
)

// partitionsNamed parses the names that match a pattern after their prefix. A bucket can have any others.
func partitionsNamed(names []string, prefix, pattern string) (all []catalog.Partition) {
	form := regexp.MustCompile("^" + pattern + "$")
	for _, name := range names {
		parts := form.FindStringSubmatch(strings.TrimPrefix(name, prefix))
		if parts == nil {
			continue
		}
		index, _ := strconv.Atoi(parts[form.SubexpIndex("index")]) // a few digits
		if id, err := cluster.ParseTopicID(parts[form.SubexpIndex("id")]); err == nil {
			all = append(all, catalog.Partition{Topic: parts[form.SubexpIndex("topic")], TopicID: id, Index: int32(index)})
		}
	}
	return all
}

func (a *aiven) Partitions(ctx context.Context) (all []catalog.Partition, _ error) {
	topics, err := a.store.Folders(ctx, a.config.Prefix)
	for _, topic := range topics {
		folders, err := a.store.Folders(ctx, topic)
		if err != nil {
			return nil, err
		}
		all = append(all, partitionsNamed(folders, a.config.Prefix, topicPattern+"-"+idPattern+"/"+indexPattern+"/")...)
	}
	return all, err
}

func (a apache) Partitions(ctx context.Context) ([]catalog.Partition, error) {
	folders, err := a.store.Folders(ctx, "")
	return partitionsNamed(folders, "", topicPattern+"-"+indexPattern+"-"+idPattern+"/"), err
}

func (a *aiven) Copies(ctx context.Context, p catalog.Partition) (whole, partial []catalog.Segment, err error) {
	folder, _ := path.Split(a.newPlace(catalog.Segment{Partition: p}).name())
	return copiesIn(ctx, a.store, p, folder, []string{logSuffix, indexesSuffix, manifestSuffix})
}

func (a apache) Copies(ctx context.Context, p catalog.Partition) (whole, partial []catalog.Segment, err error) {
	folder, _ := path.Split(apacheName(catalog.Segment{Partition: p}))
	return copiesIn(ctx, a.store, p, folder, append([]string{logSuffix}, apacheSuffixes[:TransactionIndex]...))
}

func copiesIn(
	ctx context.Context, store objectstore.Store, p catalog.Partition, folder string, needed []string,
) (whole, partial []catalog.Segment, _ error) {
	keys, err := store.List(ctx, folder)
	objects := map[string]int{}
	for _, key := range keys {
		if suffix := path.Ext(key); slices.Contains(needed, suffix) {
			objects[strings.TrimSuffix(strings.TrimPrefix(key, folder), suffix)]++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(objects)) {
		digits, text, _ := strings.Cut(name, "-")
		first, badOffset := strconv.ParseInt(digits, 10, 64)
		id, badID := cluster.ParseTopicID(text)
		switch s := (catalog.Segment{Partition: p, ID: catalog.SegmentID(id), First: first}); {
		case badOffset != nil || badID != nil:
		case objects[name] == len(needed):
			whole = append(whole, s)
		default:
			partial = append(partial, s)
		}
	}
	return whole, partial, err
}

func (a apache) Describe(ctx context.Context, s catalog.Segment) (catalog.Segment, error) {
	size, err := a.store.Size(ctx, apacheName(s)+logSuffix)
	s.Size = int32(min(size, math.MaxInt32))
	return s, err
}

// description has the fields of a manifest that a catalog needs.
type description struct {
	Chunks struct {
		LogBytes int32 `json:"originalFileSize"`
	} `json:"chunkIndex"`
	Segment *struct {
		First        int64           `json:"startOffset"`
		Last         int64           `json:"endOffset"`
		MaxTimestamp int64           `json:"maxTimestampMs"`
		Epochs       map[int32]int64 `json:"segmentLeaderEpochs"`
	} `json:"remoteLogSegmentMetadata"`
}

func (a *aiven) Describe(ctx context.Context, s catalog.Segment) (catalog.Segment, error) {
	place := a.newPlace(s)
	key := place.name() + manifestSuffix
	text, err := a.store.Get(ctx, key, manifestBytesMax)
	if err != nil {
		return s, readError(key, err)
	}
	var d description
	if err := json.Unmarshal(text, &d); err != nil {
		return s, damaged(key, err)
	}
	s.Size = d.Chunks.LogBytes
	m, err := parseManifest(text, s)
	if err != nil {
		return s, damaged(key, err)
	}
	if m.Encryption != nil { // to unwrap each data key would take minutes
		id, _, _ := strings.Cut(m.Encryption.DataKey, ":")
		if _, err := a.keys.pair(id); err != nil {
			return s, fmt.Errorf("object %s: %w", key, err)
		}
	}
	s.Custom = place.custom(a.config.CustomFields, m.Chunks.storedBytes())
	if d.Segment == nil || d.Segment.First != s.First {
		return s, nil
	}
	s.Last, s.MaxTimestamp = d.Segment.Last, d.Segment.MaxTimestamp
	for _, epoch := range slices.Sorted(maps.Keys(d.Segment.Epochs)) {
		s.Epochs = append(s.Epochs, catalog.Epoch{Epoch: epoch, StartOffset: d.Segment.Epochs[epoch]})
	}
	return s, nil
}
