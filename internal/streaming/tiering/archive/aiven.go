package archive

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"

	"understudy/internal/platform/objectstore"
	"understudy/internal/streaming/tiering/catalog"
)

const (
	logSuffix      = ".log"
	indexesSuffix  = ".indexes"
	manifestSuffix = ".rsm-manifest"

	defaultChunkBytes = 4 << 20
)

// aiven is the layout of Aiven's plugin (KafkaRemoteStorageManager).
//
//	PREFIXtopic-TOPICID/PARTITION/OFFSET-SEGMENTID.log           chunks, each perhaps compressed, then encrypted
//	                                              .indexes       one after the other, each perhaps encrypted
//	                                              .rsm-manifest  where they are; written last and deleted first
type aiven struct {
	store  objectstore.Store
	config Config
	keys   keyring
}

func newAiven(store objectstore.Store, c Config) (Archive, error) {
	keys, err := readKeyring(c.KeyPairs)
	if err == nil && c.EncryptWith != "" {
		_, _, err = keys.newDataKey(c.EncryptWith) // a key that is missing or too short stops the start
	}
	if err != nil {
		return nil, err
	}
	return &aiven{store, c, keys}, nil
}

func (a *aiven) Put(ctx context.Context, s catalog.Segment, log io.Reader, indexes Indexes) (_ []byte, err error) {
	if err := checkReadable(s, indexes); err != nil {
		return nil, err
	}
	source := bufio.NewReader(objectstore.Exactly(log, int64(s.Size)))
	f := form{compressed: a.config.Compress && !(a.config.SkipCompressed && beginsCompressed(source))}
	m := manifest{Version: manifestVersion, Compression: f.compressed, Segment: describe(s)}
	if a.config.EncryptWith != "" {
		if f.key, m.Encryption, err = a.keys.newDataKey(a.config.EncryptWith); err != nil {
			return nil, err
		}
	}
	place := a.newPlace(s)
	if m.Chunks, err = a.putLog(ctx, place.name()+logSuffix, int64(s.Size), source, f); err != nil {
		return nil, err
	}
	joined := m.joinIndexes(indexes, f.key)
	if err := putBytes(ctx, a.store, place.name()+indexesSuffix, joined); err != nil {
		return nil, err
	}
	text, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	if _, err := parseManifest(text, s); err != nil {
		return nil, fmt.Errorf("the manifest of %s would be unreadable; raise chunk.size: %w", place.name(), err)
	}
	if err := putBytes(ctx, a.store, place.name()+manifestSuffix, text); err != nil {
		return nil, err
	}
	return place.custom(a.config.CustomFields, m.Chunks.storedBytes()+int64(len(joined)+len(text))), nil
}

// beginsCompressed reports whether the first batch is compressed.
func beginsCompressed(log *bufio.Reader) bool {
	const magic, oldAttributes, attributes, codecBits = 16, 17, 22, 7
	header, _ := log.Peek(attributes + 1) // the next Read repeats an error
	switch {
	case len(header) <= attributes:
		return false
	case header[magic] < 2:
		return header[oldAttributes]&codecBits != 0
	}
	return header[attributes]&codecBits != 0
}

func (a *aiven) putLog(ctx context.Context, key string, size int64, log io.Reader, f form) (chunkIndex, error) {
	chunkBytes := int64(cmp.Or(a.config.ChunkBytes, defaultChunkBytes))
	packed := &packer{log: log, form: f, chunkBytes: min(chunkBytes, size)}
	if f.compressed {
		if err := a.store.Put(ctx, key, objectstore.UnknownSize, packed); err != nil {
			return chunkIndex{}, err
		}
		chunks := variableChunks(chunkBytes, size, packed.sizes)
		return chunks, confirm(ctx, a.store, key, chunks.storedBytes())
	}
	if f.key != nil {
		log = packed
	}
	chunks := fixedChunks(chunkBytes, size, f.key != nil)
	return chunks, put(ctx, a.store, key, chunks.storedBytes(), log)
}

func (a *aiven) Open(ctx context.Context, s catalog.Segment) (Object, error) {
	place, err := a.placeOf(s)
	if err != nil {
		return nil, err
	}
	key := place.name() + manifestSuffix
	text, err := a.store.Get(ctx, key, manifestBytesMax)
	if err != nil {
		return nil, readError(key, err)
	}
	m, err := parseManifest(text, s)
	if err != nil {
		return nil, damaged(key, err)
	}
	o := &aivenObject{a.store, place.name(), m.Chunks, m.Indexes, form{compressed: m.Compression}}
	if m.Encryption != nil {
		if o.form.key, err = a.keys.dataKey(*m.Encryption); err != nil {
			return nil, fmt.Errorf("object %s: %w", key, err)
		}
	}
	return o, nil
}

func (a *aiven) Delete(ctx context.Context, s catalog.Segment) error {
	place, err := a.placeOf(s)
	if err != nil {
		return err
	}
	return deleteAll(ctx, a.store, place.name(), manifestSuffix, indexesSuffix, logSuffix)
}

func (a *aiven) Check(ctx context.Context) error { return probe(ctx, a.store, a.config.Prefix) }

type aivenObject struct {
	store   objectstore.Store
	name    string
	chunks  chunkIndex
	indexes map[string]*span
	form    form
}

func (o *aivenObject) ChunkSize() int {
	if o.form.plain() {
		return 0
	}
	return int(o.chunks.ChunkBytes)
}

// ReadAt makes one call of the store, however many chunks p spans.
func (o *aivenObject) ReadAt(ctx context.Context, p []byte, position int64) error {
	key, c := o.name+logSuffix, &o.chunks
	if err := checkRange(key, p, position, c.LogBytes); err != nil || len(p) == 0 {
		return err
	}
	if o.form.plain() {
		return readError(key, o.store.ReadAt(ctx, key, p, position))
	}
	first, end := position/c.ChunkBytes, (position+int64(len(p))-1)/c.ChunkBytes+1
	base := c.start(first)
	stored := make([]byte, c.start(end)-base)
	if err := o.store.ReadAt(ctx, key, stored, base); err != nil {
		return readError(key, err)
	}
	for i, skip := first, position%c.ChunkBytes; i < end; i, skip = i+1, 0 {
		size := c.originalBytes(i)
		wanted := min(size-skip, int64(len(p)))
		if err := o.form.unpack(p[:wanted], stored[c.start(i)-base:c.start(i+1)-base], skip, size); err != nil {
			return damaged(key, fmt.Errorf("chunk %d: %w", i, err))
		}
		p = p[wanted:]
	}
	return nil
}

func (o *aivenObject) Index(ctx context.Context, index Index) ([]byte, error) {
	key, at := o.name+indexesSuffix, o.indexes[indexNames[index]]
	if at == nil {
		return nil, nil
	}
	data := make([]byte, at.Size)
	if at.Size == 0 {
		return data, nil
	}
	if err := o.store.ReadAt(ctx, key, data, at.Position); err != nil {
		return nil, readError(key, err)
	}
	data, err := o.form.key.open(data)
	if err != nil {
		return nil, damaged(key, err)
	}
	return data, nil
}
