// Package longtest skips the tests that `go test ./...` leaves out: those that start third-party
// programs, kill real servers, or take long. UNDERSTUDY_TEST=all includes them.
package longtest

import (
	"cmp"
	"flag"
	"os"
	"strconv"
	"testing"
	"time"
)

// Enabled reports whether the long tests run.
func Enabled() bool { return os.Getenv("UNDERSTUDY_TEST") == "all" }

// Require skips the test unless the long tests run.
func Require(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skip("runs with UNDERSTUDY_TEST=all")
	}
}

// Slow skips a test that needs only Go, but takes long. UNDERSTUDY_TEST=slow includes it, and so does all.
func Slow(t testing.TB) {
	t.Helper()
	if !Enabled() && os.Getenv("UNDERSTUDY_TEST") != "slow" {
		t.Skip("runs with UNDERSTUDY_TEST=slow")
	}
}

// Overlap is a TestMain for tests that mostly wait for their servers: more of them run at once than there are processors.
func Overlap(m *testing.M) {
	if err := flag.Set("test.parallel", "6"); err != nil { // the command line is parsed later, and wins
		panic(err)
	}
	m.Run()
}

// Seed returns the seed of a test's randomness, and logs it: 1, unless UNDERSTUDY_SEED is another number,
// or "fresh" for a new one in each run.
func Seed(t testing.TB) uint64 {
	t.Helper()
	text := cmp.Or(os.Getenv("UNDERSTUDY_SEED"), "1")
	seed, err := strconv.ParseUint(text, 10, 64)
	if text == "fresh" {
		seed = uint64(time.Now().UnixNano()) % 1_000_000_000
	} else if err != nil {
		t.Fatalf("UNDERSTUDY_SEED=%s: write a number, or fresh", text)
	}
	t.Logf("UNDERSTUDY_SEED=%d", seed)
	return seed
}
