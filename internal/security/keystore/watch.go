package keystore

import (
	"os"
	"sync"
	"time"
)

// Watched is a Store that is read again when its files change.
type Watched struct {
	accept func(present, next *Store) error
	failed func(error)

	mu      sync.Mutex
	files   Files
	store   *Store
	stamps  [2]time.Time
	checked time.Time
}

// checkInterval is the minimum time between two checks of the files.
const checkInterval = time.Second

// Watch reads the files. When they have changed, Watched.Store reads them again. If that fails, or accept
// returns an error, it calls failed and continues with the previous content.
func Watch(files Files, accept func(present, next *Store) error, failed func(error)) (*Watched, error) {
	store, err := files.Read()
	if err != nil {
		return nil, err
	}
	return &Watched{files: files, accept: accept, failed: failed, store: store, stamps: files.stamps(), checked: time.Now()}, nil
}

// Store returns the current content.
func (w *Watched) Store() *Store {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.checked) < checkInterval {
		return w.store
	}
	w.checked = time.Now()
	if stamps := w.files.stamps(); stamps != w.stamps {
		store, err := w.files.Read()
		if err == nil {
			err = w.accept(w.store, store)
		}
		if err != nil {
			w.failed(err)
			return w.store
		}
		w.store, w.stamps = store, stamps
	}
	return w.store
}

func (w *Watched) watches(files Files) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.files == files
}

// replace puts files into use if accept agrees. The files that are already watched get the check of Watch instead.
func (w *Watched) replace(files Files, store *Store, stamps [2]time.Time, accept func(present, next *Store) error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if files == w.files {
		accept = w.accept
	}
	err := accept(w.store, store)
	if err == nil {
		w.files, w.store, w.stamps = files, store, stamps
	}
	return err
}

// stamps returns when the files were last written, or zero for a file that cannot be read.
func (f Files) stamps() (stamps [2]time.Time) {
	for i, path := range []string{f.KeyPath, f.TrustPath} {
		if info, err := os.Stat(path); err == nil {
			stamps[i] = info.ModTime()
		}
	}
	return stamps
}
