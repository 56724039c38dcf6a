package archive

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/zstd"

	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/objectstore/storetest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering/catalog"
)

const (
	testFile = "00000000000000000007-AwAAAAAAAAAAAAAAAAAAAA"
	testPath = "t-AQAAAAAAAAAAAAAAAAAAAA/2/" + testFile
)

var (
	testIndexes = Indexes{OffsetIndex: {}, TimeIndex: []byte("time"), ProducerSnapshot: []byte("producers"), LeaderEpochs: []byte("epochs")}
	testKey     = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 1536) })
	errOutage   = errors.New("outage")
)

func testSegment(size int) (catalog.Segment, []byte) {
	var log []byte
	for i := 0; len(log) < size; i++ {
		log = fmt.Append(log, "record ", i*i)
	}
	return catalog.Segment{
		Partition: catalog.Partition{Topic: "t", TopicID: cluster.TopicID{1}, Index: 2}, ID: catalog.SegmentID{3},
		First: 7, Last: 9, Size: int32(size), Epochs: []catalog.Epoch{{Epoch: 4, StartOffset: 7}},
	}, log[:size]
}

func testPairs(t testing.TB) map[string]KeyPair {
	key, err := testKey()
	must.NoError(t, err)
	private, _ := x509.MarshalPKCS8PrivateKey(key)
	public, _ := x509.MarshalPKIXPublicKey(key.Public())
	write := func(label string, der []byte) string {
		path := filepath.Join(t.TempDir(), "key.pem")
		must.NoError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der}), 0o600))
		return path
	}
	return map[string]KeyPair{"k": {write("PUBLIC KEY", public), write("PRIVATE KEY", private)}}
}

func inStore(t testing.TB, store objectstore.Store, c Config) Archive {
	if c.ApacheLayout {
		return apache{store}
	}
	a, err := newAiven(store, c)
	must.NoError(t, err)
	return a
}

// putOne stores a segment of 250 bytes.
func putOne(t testing.TB, a Archive) (catalog.Segment, []byte) {
	s, log := testSegment(250)
	custom, err := a.Put(t.Context(), s, bytes.NewReader(log), testIndexes)
	must.NoError(t, err)
	s.Custom = custom
	return s, log
}

func inEachForm(t *testing.T, test func(*testing.T, Archive, *storetest.Memory)) {
	for name, c := range map[string]Config{
		"apache": {ApacheLayout: true}, "plain": {}, "compressed": {Compress: true}, "encrypted": {EncryptWith: "k"}, "both": {Compress: true, EncryptWith: "k"},
	} {
		t.Run(name, func(t *testing.T) {
			c.ChunkBytes, c.KeyPairs = 100, testPairs(t)
			store := new(storetest.Memory)
			test(t, inStore(t, store, c), store)
		})
	}
}

func readAll(ctx context.Context, a Archive, s catalog.Segment) ([]byte, Indexes, error) {
	o, err := a.Open(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	log, indexes := make([]byte, s.Size), Indexes{}
	for index := range indexCount {
		if data, err := o.Index(ctx, index); err != nil {
			return nil, nil, err
		} else if data != nil {
			indexes[index] = data
		}
	}
	return log, indexes, o.ReadAt(ctx, log, 0)
}

func TestCopiesReadAsTheyWereWritten(t *testing.T) {
	inEachForm(t, func(t *testing.T, a Archive, store *storetest.Memory) {
		for size, transactions := range map[int][]byte{1: nil, 100: {}, 101: []byte("aborted"), 400: nil} {
			s, log := testSegment(size)
			indexes := maps.Clone(testIndexes)
			if transactions != nil {
				indexes[TransactionIndex] = transactions
			}
			_, err := a.Put(t.Context(), s, iotest.HalfReader(bytes.NewReader(log)), indexes)
			must.NoError(t, err)
			if _, got, err := readAll(t.Context(), a, s); err != nil || !reflect.DeepEqual(got, indexes) {
				t.Fatalf("indexes %v, %v", got, err)
			}
			o, err := a.Open(t.Context(), s)
			must.NoError(t, err)
			for from := 0; from < size; from += 25 {
				for to := from; to <= size; to++ {
					p := make([]byte, to-from+1)
					if err := o.ReadAt(t.Context(), p[:to-from], int64(from)); err != nil || string(p) != string(log[from:to])+"\x00" {
						t.Fatalf("%d to %d of %d: %q, %v", from, to, size, p, err)
					}
				}
			}
			if err := o.ReadAt(t.Context(), make([]byte, size), 1); err == nil || errors.Is(err, ErrDamaged) {
				t.Errorf("after the end: %v", err)
			}
			if err := a.Delete(t.Context(), s); err != nil || len(store.Objects()) > 0 {
				t.Errorf("left: %q, %v", store.Objects(), err)
			}
		}
	})
}

func TestPutFailsWithItsSource(t *testing.T) {
	inEachForm(t, func(t *testing.T, a Archive, _ *storetest.Memory) {
		s, log := testSegment(200)
		for name, source := range map[string]io.Reader{
			"short": bytes.NewReader(log[:100]), "long": bytes.NewReader(append(log, 0)),
			"fails with the last bytes": iotest.DataErrReader(io.MultiReader(bytes.NewReader(log), iotest.ErrReader(errOutage))),
			"fails after them":          io.MultiReader(bytes.NewReader(log), iotest.ErrReader(errOutage)),
		} {
			if _, err := a.Put(t.Context(), s, source, testIndexes); err == nil {
				t.Errorf("%s: no error", name)
			}
		}
	})
}

func TestEachFailedCallIsReported(t *testing.T) {
	inEachForm(t, func(t *testing.T, a Archive, store *storetest.Memory) {
		s, log := testSegment(250)
		for failing := 1; ; failing++ {
			calls := 0
			store.SetHook(func(context.Context, storetest.Op, string) storetest.Fault {
				if calls++; calls == failing {
					return storetest.Fault{Err: errOutage, TakesEffect: true}
				}
				return storetest.Fault{}
			})
			_, err := a.Put(t.Context(), s, bytes.NewReader(log), testIndexes)
			if err == nil {
				_, _, err = readAll(t.Context(), a, s)
				err = errors.Join(err, a.Check(t.Context()), a.Delete(t.Context(), s))
			}
			if calls < failing {
				must.NoError(t, err)
				return
			}
			if !errors.Is(err, errOutage) || errors.Is(err, ErrDamaged) {
				t.Errorf("call %d: %v", failing, err)
			}
			if err := a.Delete(t.Context(), s); err != nil || len(store.Objects()) > 0 {
				t.Errorf("call %d leaves %q, %v", failing, store.Objects(), err)
			}
		}
	})
}

func TestPutConfirmsEachObject(t *testing.T) {
	inEachForm(t, func(t *testing.T, a Archive, store *storetest.Memory) {
		s, log := putOne(t, a)
		for victim := range store.Objects() {
			store.SetHook(func(context.Context, storetest.Op, string) storetest.Fault {
				store.Damage(victim, func([]byte) []byte { return []byte{0} })
				return storetest.Fault{}
			})
			if _, err := a.Put(t.Context(), s, bytes.NewReader(log), testIndexes); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s: %v", victim, err)
			}
		}
	})
}

func TestDamageNamesTheObject(t *testing.T) {
	inEachForm(t, func(t *testing.T, a Archive, store *storetest.Memory) {
		s, log := putOne(t, a)
		o, err := a.Open(t.Context(), s)
		must.NoError(t, err)
		for key, whole := range store.Objects() {
			if slices.Contains(apacheSuffixes[:], filepath.Ext(key)) {
				continue // the layout does not know their sizes
			}
			store.Damage(key, func(data []byte) []byte { return data[:len(data)-1] })
			if _, _, err := readAll(t.Context(), a, s); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), key) {
				t.Errorf("%s is cut: %v", key, err)
			}
			for i := 0; i < len(whole) && o.ChunkSize() > 0; i++ {
				store.Damage(key, func([]byte) []byte { return slices.Concat(whole[:i], []byte{whole[i] ^ 1}, whole[i+1:]) })
				p := make([]byte, s.Size)
				if err := o.ReadAt(t.Context(), p, 0); !errors.Is(err, ErrDamaged) && !bytes.Equal(p, log) {
					t.Errorf("byte %d of %s: %v", i, key, err)
				}
			}
			store.Damage(key, func([]byte) []byte { return whole })
		}
	})
}

func TestApachesLayout(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	a, err := New(Config{Directory: dir, ApacheLayout: true})
	must.NoError(t, err)
	s, log := putOne(t, a)
	folder := filepath.Join(dir, "kafka-tiered-storage", "t-2-AQAAAAAAAAAAAAAAAAAAAA")
	for suffix, want := range map[string]string{".log": string(log), ".index": "", ".timeindex": "time", ".snapshot": "producers", ".leader_epoch_checkpoint": "epochs"} {
		if got, err := os.ReadFile(filepath.Join(folder, testFile+suffix)); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", suffix, got, err)
		}
	}
	o, err := a.Open(t.Context(), s)
	must.NoError(t, errors.Join(err, os.RemoveAll(folder)))
	if _, err := o.Index(t.Context(), TransactionIndex); err == nil {
		t.Error("a lost copy seems to have no aborted transactions")
	}
}

func TestAivensLayout(t *testing.T) {
	store := new(storetest.Memory)
	s, log := putOne(t, inStore(t, store, Config{Prefix: "p/", ChunkBytes: 100, CustomFields: []string{"OBJECT_KEY", "OBJECT_PREFIX", "REMOTE_SIZE"}}))
	const want = `{"version":"1","chunkIndex":{"type":"fixed","originalChunkSize":100,"originalFileSize":250,"transformedChunkSize":100,` +
		`"finalTransformedChunkSize":50},"segmentIndexes":{"leaderEpoch":{"position":13,"size":6},"offset":{"position":0,"size":0},` +
		`"producerSnapshot":{"position":4,"size":9},"timestamp":{"position":0,"size":4},"transaction":null},"compression":false,"remoteLogSegmentMetadata":{`
	object := func(suffix string) string { return string(store.Objects()["p/"+testPath+suffix]) }
	if object(".log") != string(log) || object(".indexes") != "timeproducersepochs" || !strings.HasPrefix(object(".rsm-manifest"), want) {
		t.Errorf("%q", store.Objects())
	}
	size := binary.AppendVarint(nil, int64(len(object(".log")+object(".indexes")+object(".rsm-manifest"))))
	if want := "\x03" + "\x00\x02" + string(size) + "\x01\x03\x03p/" + "\x02\x47\x47" + testPath; string(s.Custom) != want {
		t.Errorf("custom metadata %q, want %q", s.Custom, want)
	}
	other := s
	other.ID[0]++
	if err := Plain(store).Delete(t.Context(), other); !errors.Is(err, ErrDamaged) {
		t.Errorf("with the custom metadata of another segment: %v", err)
	}
	_, _, err := readAll(t.Context(), Plain(store), s)
	if err := errors.Join(err, Plain(store).Delete(t.Context(), s)); err != nil || len(store.Objects()) > 0 {
		t.Errorf("after a change of the prefix: %v, %d objects", err, len(store.Objects()))
	}
}

func TestCompression(t *testing.T) {
	store := new(storetest.Memory)
	a := inStore(t, store, Config{Compress: true, SkipCompressed: true})
	for codec := range byte(2) {
		s, log := testSegment(61)
		log[16], log[22] = 2, codec
		_, err := a.Put(t.Context(), s, bytes.NewReader(log), nil)
		must.NoError(t, err)
		var frame zstd.Header
		if err := frame.Decode(store.Objects()[testPath+".log"]); (err == nil && frame.FrameContentSize == 61) != (codec == 0) {
			t.Errorf("a batch of codec %d: %+v, %v", codec, frame, err)
		}
	}
	for want, sizes := range map[string][]int64{"0000000100000009": {9}, "0000000300000005020000010000000001": {5, 261, 1}} {
		if got := encodeSizes(sizes); hex.EncodeToString(got) != want || !slices.Equal(decodeSizes(got), sizes) {
			t.Errorf("%d is %x, and then %d", sizes, got, decodeSizes(got))
		}
	}
}

func TestEncryption(t *testing.T) {
	store, pairs := new(storetest.Memory), testPairs(t)
	s, _ := putOne(t, inStore(t, store, Config{EncryptWith: "k", KeyPairs: pairs}))
	if all := fmt.Sprintf("%s", store.Objects()); strings.Contains(all, "record") || strings.Contains(all, "producers") {
		t.Errorf("%q", all)
	}
	if _, err := Plain(store).Open(t.Context(), s); !strings.Contains(fmt.Sprint(err), `key pair "k"`) || errors.Is(err, ErrDamaged) {
		t.Errorf("without the key: %v", err)
	}
	pairs["k"] = KeyPair{pairs["k"].PrivateFile, pairs["k"].PublicFile}
	if _, err := newAiven(store, Config{EncryptWith: "k", KeyPairs: pairs}); !strings.Contains(fmt.Sprint(err), "BEGIN PRIVATE KEY") {
		t.Errorf("with swapped files: %v", err)
	}
}

func TestCheckNeedsNoPermissionToList(t *testing.T) {
	store := new(storetest.Memory)
	store.SetHook(func(context.Context, storetest.Op, string) storetest.Fault {
		return storetest.Fault{Err: objectstore.ErrDenied}
	})
	must.NoError(t, Plain(store).Check(t.Context()))
}

func FuzzManifest(f *testing.F) {
	store := new(storetest.Memory)
	for _, compress := range []bool{false, true} {
		s, _ := putOne(f, inStore(f, store, Config{ChunkBytes: 100, Compress: compress, CustomFields: []string{"OBJECT_KEY"}}))
		f.Add(store.Objects()[testPath+manifestSuffix], s.Custom)
	}
	f.Fuzz(func(t *testing.T, text, custom []byte) {
		s, _ := testSegment(250)
		s.Custom = custom
		store.Damage(testPath+manifestSuffix, func([]byte) []byte { return append([]byte{}, text...) })
		if _, _, err := readAll(t.Context(), Plain(store), s); err != nil && !strings.Contains(err.Error(), s.ID.String()) {
			t.Errorf("the error names no object: %v", err)
		}
	})
}
