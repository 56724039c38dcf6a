package objectstore_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/objectstore/storetest"
)

func second[T any](_ T, err error) error { return err }

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func put(ctx context.Context, store objectstore.Store, key string) error {
	return store.Put(ctx, key, 4, strings.NewReader("data"))
}

// everyCall returns the errors of all methods.
func everyCall(ctx context.Context, store objectstore.Store) []error {
	return []error{
		store.ReadAt(ctx, "a/b", make([]byte, 1), 0), second(store.Get(ctx, "a/b", 9)), second(store.Size(ctx, "a/b")),
		second(store.List(ctx, "a/")), store.Delete(ctx, "a/b"), put(ctx, store, "a/b"),
	}
}

// wantCause checks that errors name the cause, show no secret, and cannot be taken for the state of an object.
func wantCause(t *testing.T, cause string, errs ...error) {
	t.Helper()
	for i, err := range errs {
		if err == nil || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "hush") ||
			errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrSize) {
			t.Errorf("call %d: got %v, want %q", i, err, cause)
		}
	}
}

// checkContract tries an empty store with objects around the size in which it works, and leaves it empty.
func checkContract(t *testing.T, store objectstore.Store, unit int64) {
	ctx := t.Context()
	for _, size := range []int64{0, 10, unit, 2*unit + 1} {
		data := make([]byte, size)
		rand.NewChaCha8([32]byte{}).Read(data)
		for _, stated := range []int64{size, objectstore.UnknownSize} {
			failing := iotest.DataErrReader(io.MultiReader(bytes.NewReader(data), iotest.ErrReader(io.ErrUnexpectedEOF)))
			wantError(t, store.Put(ctx, "a/b", stated, failing), io.ErrUnexpectedEOF)
			for _, err := range everyCall(ctx, store)[:3] {
				wantError(t, err, objectstore.ErrNotFound)
			}
			must.NoError(t, store.Put(ctx, "a/b", stated, bytes.NewReader(data)))
			if got, err := store.Get(ctx, "a/b", size); err != nil || got == nil || !bytes.Equal(got, data) {
				t.Errorf("%d bytes instead of %d, %v", len(got), size, err)
			}
			if got, err := store.Size(ctx, "a/b"); err != nil || got != size {
				t.Errorf("size %d instead of %d, %v", got, size, err)
			}
			p := make([]byte, size-size/3)
			if err := store.ReadAt(ctx, "a/b", p, size/3); err != nil || !bytes.Equal(p, data[size/3:]) {
				t.Errorf("wrong end of %d bytes, %v", size, err)
			}
			if size > 0 {
				wantError(t, store.ReadAt(ctx, "a/b", p, size-1), objectstore.ErrSize)
				wantError(t, store.ReadAt(ctx, "a/b", p, size+1), objectstore.ErrSize)
				wantError(t, second(store.Get(ctx, "a/b", size-1)), objectstore.ErrSize)
			}
			must.NoError(t, store.Delete(ctx, "a/b"))
		}
	}
	wantCause(t, "instead of 2", store.Put(ctx, "x", 2, strings.NewReader("1")), store.Put(ctx, "x", 2, strings.NewReader("123")))

	keys := []string{"t-1/0/a", "t/0/a", "t/1/a", "t/10/a"}
	for _, key := range keys {
		must.NoError(t, put(ctx, store, key))
	}
	for prefix, want := range map[string][]string{"": keys, "t": keys, "t/": keys[1:], "t/1": keys[2:], "t/1/": keys[2:3], "u/": nil} {
		if got, err := store.List(ctx, prefix); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q lists %q, %v", prefix, got, err)
		}
	}
	for _, key := range slices.Concat(keys, keys) {
		must.NoError(t, store.Delete(ctx, key))
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	for _, err := range everyCall(ended, store) {
		wantError(t, err, context.Canceled)
	}
}

func TestMemory(t *testing.T) {
	store := new(storetest.Memory)
	checkContract(t, store, 100)
	for objects, fault := range []storetest.Fault{{Err: io.ErrClosedPipe}, {Err: io.ErrClosedPipe, TakesEffect: true}} {
		store.SetHook(func(context.Context, storetest.Op, string) storetest.Fault { return fault })
		wantCause(t, fault.Err.Error(), everyCall(t.Context(), store)...)
		if got := store.Objects(); len(got) != objects {
			t.Errorf("%+v leaves %q", fault, got)
		}
	}
}
