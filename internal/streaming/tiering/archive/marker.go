package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"understudy/internal/platform/objectstore"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering/catalog"
)

// Owner names a cluster. A clone or a restored backup has the id of its original, and differs by CopiedMs.
type Owner struct {
	Cluster  string `json:"cluster"`
	CopiedMs int64  `json:"copied_ms,omitempty"`
}

func (o Owner) String() string {
	if o.CopiedMs == 0 {
		return "cluster " + o.Cluster
	}
	return fmt.Sprintf("cluster %s as restored or cloned at %s UTC", o.Cluster, time.UnixMilli(o.CopiedMs).UTC().Format(time.DateTime))
}

// Marker says whose a partition's copies are, and has what a restore cannot learn from them. Each partition has its own, so
// clusters can share a bucket and a prefix, and hand over single topics.
type Marker struct {
	Owner     Owner              `json:"owner"`
	ClaimedMs int64              `json:"claimed_ms,omitempty"` // when an operator handed them over
	DeletedMs int64              `json:"deleted_ms,omitempty"` // when the topic was deleted
	Names     []string           `json:"names"`                // see cluster.StoredTopic
	Topic     cluster.TopicShape `json:"topic"`
	LogStart  cluster.Offset     `json:"log_start"`
	Undo      Undo               `json:"undo,omitzero"`
	Reach     Reach              `json:"reach,omitzero"`
}

// Reach describes a copy that was finished. It is a witness against a listing that ends early. Further copies can exist:
// the marker is written after them, and not by Apache's brokers.
type Reach struct {
	First cluster.Offset      `json:"first"`
	Next  cluster.Offset      `json:"next"`
	Epoch cluster.LeaderEpoch `json:"epoch"` // of its last record
}

// ReachOf describes a copy.
func ReachOf(s *catalog.Segment) Reach {
	return Reach{cluster.Offset(s.First), s.Next(), s.LastEpoch()}
}

// Exceeds orders copies as catalog.Further does.
func (r Reach) Exceeds(other Reach) bool {
	return cmp.Or(cmp.Compare(r.Epoch, other.Epoch), cmp.Compare(r.Next, other.Next)) > 0
}

// Undo says that the last move of the log start was backwards.
type Undo struct {
	From   cluster.Offset `json:"from"`
	To     cluster.Offset `json:"to"`
	TimeMs int64          `json:"time_ms"`
}

// markerObject is the stored form.
type markerObject struct {
	Version int             `json:"version"`
	Marker  json.RawMessage `json:"marker"`
	CRC     uint32          `json:"crc32"` // of Marker's text
}

const (
	markerVersion  = 1
	markerBytesMax = 2 << 20
)

// Markers keeps the markers of an archive, where the plugins do not look. A partition's topic name does not count.
type Markers struct {
	store  objectstore.Store
	prefix string
}

func (a *aiven) Markers() Markers { return Markers{a.store, a.config.Prefix + "understudy/"} }

// LocalTieredStorage takes each folder for a partition.
func (a apache) Markers() Markers { return Markers{a.store, "understudy."} }

func (m Markers) key(p catalog.Partition) string {
	return fmt.Sprintf("%s%s.%d.json", m.prefix, p.TopicID, p.Index)
}

// Read returns a partition's marker. For none, see MayBeAbsent.
func (m Markers) Read(ctx context.Context, p catalog.Partition) (Marker, error) {
	text, err := m.store.Get(ctx, m.key(p), markerBytesMax)
	if errors.Is(err, objectstore.ErrDenied) {
		return Marker{}, cmp.Or(m.checkUnlisted(ctx, m.key(p)), err)
	}
	if err != nil {
		return Marker{}, readError(m.key(p), err)
	}
	var object markerObject
	var marker Marker
	if json.Unmarshal(text, &object) != nil || object.Version != markerVersion ||
		object.CRC != crc32.ChecksumIEEE(object.Marker) || json.Unmarshal(object.Marker, &marker) != nil {
		return Marker{}, damaged(m.key(p), errors.New("its version or its checksum is wrong"))
	}
	return marker, nil
}

// checkUnlisted keeps a denied marker from counting as absent, if the broker may list it.
func (m Markers) checkUnlisted(ctx context.Context, key string) error {
	keys, err := m.store.List(ctx, key)
	if slices.Contains(keys, key) {
		return fmt.Errorf("object %s %w", key, ErrWithheld)
	}
	if errors.Is(err, objectstore.ErrDenied) {
		return nil
	}
	return err
}

// ErrWithheld is the error for a marker that is denied, and not absent.
var ErrWithheld = errors.New("exists, but access is denied; check the permissions of the keys")

// MayBeAbsent reports whether an error is that for a missing object. Aiven's plugin needs no permission to list, and
// without it S3 denies such a read.
func MayBeAbsent(err error) bool {
	return errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrDenied)
}

// Write replaces a partition's marker. It reads it back, which fails in a storage class that no consumer could read.
func (m Markers) Write(ctx context.Context, p catalog.Partition, marker Marker) error {
	text, _ := json.Marshal(marker) // strings and integers cannot fail
	text, _ = json.Marshal(markerObject{markerVersion, text, crc32.ChecksumIEEE(text)})
	if err := m.store.Put(ctx, m.key(p), int64(len(text)), bytes.NewReader(text)); err != nil {
		return err
	}
	stored, err := m.Read(ctx, p)
	if err == nil && stored.Owner != marker.Owner {
		return fmt.Errorf("%v has written %s at the same time", stored.Owner, m.key(p))
	}
	return err
}

// Delete removes a partition's marker.
func (m Markers) Delete(ctx context.Context, p catalog.Partition) error {
	return m.store.Delete(ctx, m.key(p))
}

// List returns the partitions that have a marker, without the names of their topics.
func (m Markers) List(ctx context.Context) ([]catalog.Partition, error) {
	keys, err := m.store.List(ctx, m.prefix)
	return partitionsNamed(keys, m.prefix, `(?P<topic>)`+idPattern+`\.`+indexPattern+`\.json`), err
}
