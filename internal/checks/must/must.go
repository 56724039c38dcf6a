// Package must ends a test whose preparation has failed.
package must

import "testing"

// NoError ends the test if err is not nil. Like t.Fatal, it belongs on the test's goroutine.
func NoError(t testing.TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}
