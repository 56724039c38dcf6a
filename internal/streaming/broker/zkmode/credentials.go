package zkmode

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// How long a login waits for the ensemble's answer.
const (
	// confirmWait is for a credential that the broker has. It is well below the silence that witnesses report,
	// because they log in, too.
	confirmWait = 100 * time.Millisecond
	// refusalWait is for a name that the broker does not know. It delays only a refusal, which clients do not retry.
	refusalWait = time.Second
)

// credentials keeps all credentials of one kind in memory, so that logins do not depend on the ensemble. The
// broker reads them at its start, and one again when a notification names it, as Apache's broker does.
//
// A notification arrives some time after its change, and never if the writer dies in between. So a login also asks
// the ensemble, as long as that answers promptly. The zero value of T represents no credential.
type credentials[T comparable] struct {
	readOne func(ctx context.Context, name string) (T, error)
	readAll func(ctx context.Context) (map[string]T, error)
	stored  func(name string, exists bool) // follows each change of known; may be nil
	broker  *Broker
	inUse   bool // false: no client logs in with this kind, so nothing is loaded

	known   sync.Map    // T by name
	loading sync.Mutex  // is held from a read until its result is stored, so that an older result cannot win
	silent  atomic.Bool // the ensemble has not answered a login in time, nor anything since
}

// LoadAll replaces the credentials in memory. If it fails, the old ones hold.
func (c *credentials[T]) LoadAll(ctx context.Context) error {
	return c.load(ctx, func(ctx context.Context) error {
		all, err := c.readAll(ctx)
		if err != nil {
			return err
		}
		for name := range c.known.Range {
			if _, exists := all[name.(string)]; !exists {
				c.store(name.(string), *new(T))
			}
		}
		for name, credential := range all {
			c.store(name, credential)
		}
		return nil
	})
}

// Load replaces one credential in memory. If it fails, the old one holds.
func (c *credentials[T]) Load(ctx context.Context, name string) error {
	return c.load(ctx, func(ctx context.Context) error {
		credential, err := c.readOne(ctx, name)
		if err == nil {
			c.store(name, credential)
		}
		return err
	})
}

func (c *credentials[T]) load(ctx context.Context, readAndStore func(context.Context) error) error {
	if !c.inUse {
		return nil
	}
	c.loading.Lock()
	defer c.loading.Unlock()
	ctx, cancel := c.broker.Runner.WithTimeout(ctx, readTimeout)
	defer cancel()
	return readAndStore(ctx)
}

func (c *credentials[T]) store(name string, credential T) {
	if credential == *new(T) {
		c.known.Delete(name)
	} else {
		c.known.Store(name, credential)
	}
	if c.stored != nil {
		c.stored(name, c.Has(name))
	}
}

// forLogin returns the ensemble's credential of a name, or else the one in memory. After a login has waited in vain,
// those with known names do not wait until the ensemble answers again.
func (c *credentials[T]) forLogin(name string) T {
	b, wait := c.broker, refusalWait
	if c.Has(name) {
		if c.silent.Load() {
			return c.remembered(name)
		}
		wait = confirmWait
	}
	ctx, cancel := b.Runner.WithTimeout(b.Running, wait)
	defer cancel()
	credential, err := c.readOne(ctx, name)
	if err == nil {
		if credential != c.remembered(name) {
			b.Runner.Do(func() { _ = c.Load(b.Running, name) }) // if it fails, the next login tries again
		}
		return credential
	}
	if ctx.Err() != nil && c.silent.CompareAndSwap(false, true) {
		b.Runner.Do(func() {
			_, _ = c.readOne(b.Running, name) // only its end matters
			c.silent.Store(false)
		})
	}
	return c.remembered(name)
}

// Has reports whether the credential of a name is in memory.
func (c *credentials[T]) Has(name string) bool { return c.remembered(name) != *new(T) }

func (c *credentials[T]) remembered(name string) T {
	stored, _ := c.known.Load(name)
	credential, _ := stored.(T)
	return credential
}
