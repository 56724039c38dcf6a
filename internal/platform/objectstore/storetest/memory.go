// Package storetest has object stores for tests and the simulator: one in memory that fails on demand, and
// a real S3 server.
package storetest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"understudy/internal/platform/objectstore"
)

// Op is a method of a store.
type Op string

const (
	Put    Op = "put"
	ReadAt Op = "read"
	Get    Op = "get"
	Size   Op = "size"
	List   Op = "list"
	Delete Op = "delete"
)

// Fault is what goes wrong with a call. The zero value is nothing.
type Fault struct {
	Err         error // the result of the call
	TakesEffect bool  // in spite of Err
}

// Hook runs before each call takes effect, on the caller's goroutine and without a lock. It delays the
// call, or lets it hang, by waiting on the clock of its test. Put has read its body by then.
type Hook func(ctx context.Context, op Op, key string) Fault

// Memory is an objectstore.Store without goroutines or a clock. The zero value is an empty store.
type Memory struct {
	mu      sync.Mutex
	objects map[string][]byte
	hook    Hook
}

// SetHook replaces the hook. With nil, no call fails.
func (m *Memory) SetHook(hook Hook) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hook = hook
}

// Objects returns the contents by key, without the hook. The caller must not change the bytes.
func (m *Memory) Objects() map[string][]byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.objects)
}

// Damage replaces an object with what change makes of a copy; nil loses it. It reports whether the object existed.
func (m *Memory) Damage(key string, change func([]byte) []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, found := m.objects[key]
	if found {
		if m.objects[key] = change(slices.Clone(data)); m.objects[key] == nil {
			delete(m.objects, key)
		}
	}
	return found
}

func (m *Memory) call(ctx context.Context, op Op, key string, effect func(data []byte) error) error {
	m.mu.Lock()
	hook := m.hook
	m.mu.Unlock()
	fault := Fault{Err: ctx.Err()}
	if hook != nil && fault.Err == nil {
		fault = hook(ctx, op, key)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	err := fault.Err
	if data, found := m.objects[key]; !found && (op == ReadAt || op == Get || op == Size) {
		err = cmp.Or(err, objectstore.ErrNotFound)
	} else if err == nil || fault.TakesEffect {
		err = cmp.Or(err, effect(data))
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", op, key, err)
	}
	return nil
}

// Put implements objectstore.Store.
func (m *Memory) Put(ctx context.Context, key string, size int64, body io.Reader) error {
	data, err := io.ReadAll(objectstore.Exactly(body, size))
	if err != nil {
		return fmt.Errorf("%s %s: %w", Put, key, err)
	}
	return m.call(ctx, Put, key, func([]byte) error {
		if m.objects == nil {
			m.objects = map[string][]byte{}
		}
		m.objects[key] = data
		return nil
	})
}

// ReadAt implements objectstore.Store.
func (m *Memory) ReadAt(ctx context.Context, key string, p []byte, offset int64) error {
	return m.call(ctx, ReadAt, key, func(data []byte) error {
		if offset < 0 || offset > int64(len(data)-len(p)) {
			return objectstore.ErrSize
		}
		copy(p, data[offset:])
		return nil
	})
}

// Get implements objectstore.Store.
func (m *Memory) Get(ctx context.Context, key string, limit int64) (object []byte, err error) {
	err = m.call(ctx, Get, key, func(data []byte) error {
		if int64(len(data)) > limit {
			return objectstore.ErrSize
		}
		object = slices.Clone(data)
		return nil
	})
	return object, err
}

// Size implements objectstore.Store.
func (m *Memory) Size(ctx context.Context, key string) (size int64, err error) {
	err = m.call(ctx, Size, key, func(data []byte) error {
		size = int64(len(data))
		return nil
	})
	return size, err
}

// List implements objectstore.Store.
func (m *Memory) List(ctx context.Context, prefix string) (keys []string, err error) {
	err = m.call(ctx, List, prefix, func([]byte) error {
		keys = slices.DeleteFunc(slices.Sorted(maps.Keys(m.objects)), func(key string) bool { return !strings.HasPrefix(key, prefix) })
		return nil
	})
	return keys, err
}

// Folders implements objectstore.Store.
func (m *Memory) Folders(ctx context.Context, prefix string) ([]string, error) {
	keys, err := m.List(ctx, prefix)
	return objectstore.FoldersOf(keys, prefix), err
}

// Delete implements objectstore.Store.
func (m *Memory) Delete(ctx context.Context, key string) error {
	return m.call(ctx, Delete, key, func([]byte) error {
		delete(m.objects, key)
		return nil
	})
}
