package record

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// mixedContent has text, noise with rare bytes, and runs, so that all kinds of blocks, codes and matches occur.
func mixedContent(random *rand.Rand, size int) (content []byte) {
	for len(content) < size {
		switch n := random.IntN(2000); random.IntN(4) {
		case 0:
			for range n {
				content = append(content, byte(random.ExpFloat64()*12))
			}
		case 1:
			content = append(content, bytes.Repeat([]byte("abcdefghijklmnopqrstuvw")[:1+random.IntN(20)], n/10)...)
		default:
			for range n / 10 {
				content = fmt.Appendf(content, "%s=%d ", []string{"leader", "epoch", "the offset"}[random.IntN(3)], random.IntN(100000))
			}
		}
	}
	return content[:size]
}

func gzipped(t testing.TB, content []byte, level int) []byte {
	t.Helper()
	var out bytes.Buffer
	writer, err := gzip.NewWriterLevel(&out, level)
	must.NoError(t, err)
	if _, err := writer.Write(content); err != nil || writer.Close() != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// checkGunzip fails if gunzip takes something that the standard library refuses, or reads otherwise.
func checkGunzip(t *testing.T, src []byte) (taken bool) {
	t.Helper()
	got, taken := gunzip([]byte("before"), src, 1<<20)
	var want []byte
	if taken {
		reader, err := gzip.NewReader(bytes.NewReader(src))
		if err == nil {
			want, err = io.ReadAll(reader)
		}
		if err != nil {
			t.Fatalf("taken, but: %v", err)
		}
	}
	if string(got) != "before"+string(want) {
		t.Fatalf("taken: %v, with other content", taken)
	}
	return taken
}

func TestGunzipAgreesWithTheStandardLibrary(t *testing.T) {
	longtest.Slow(t)
	random := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{0, 1, 30, 500, 20_000, 200_000} {
		for _, level := range []int{gzip.HuffmanOnly, gzip.NoCompression, gzip.BestSpeed, gzip.DefaultCompression} {
			src := gzipped(t, mixedContent(random, size), level)
			// Without matches, the code of distances is incomplete.
			if !checkGunzip(t, src) && size > 500 && level != gzip.HuffmanOnly {
				t.Errorf("%d bytes at level %d are left to the library", size, level)
			}
			if _, taken := gunzip(nil, src, size-1); taken || checkGunzip(t, append(src[:len(src):len(src)], src...)) {
				t.Errorf("%d bytes at level %d are taken beyond the limit, or as two members", size, level)
			}
			for range min(300, 2_000_000/(size+1)) {
				changed := bytes.Clone(src)
				changed[random.IntN(min(len(src), 1<<random.IntN(20)))] ^= 1 << random.IntN(8)
				checkGunzip(t, changed)
				checkGunzip(t, append(changed[:random.IntN(len(src))], src[len(src)-gzipTrailerBytes:]...))
			}
		}
	}
}

func FuzzGunzip(f *testing.F) {
	for _, size := range []int{0, 40, 3000} {
		f.Add(gzipped(f, mixedContent(rand.New(rand.NewPCG(1, 2)), size), gzip.DefaultCompression))
	}
	f.Fuzz(func(t *testing.T, src []byte) { checkGunzip(t, src) })
}
