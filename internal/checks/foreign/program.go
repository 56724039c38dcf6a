package foreign

import (
	"os"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/tools/fleet"
)

// RunWith is the TestMain of a package that tests the understudy program. It builds the program, and
// puts its path into binary, unless the tests that need it are skipped.
func RunWith(m *testing.M, binary *string) {
	if !longtest.Enabled() {
		os.Exit(m.Run())
	}
	os.Exit(fleet.WhileBuilt(func(path, _ string) int {
		*binary = path
		return m.Run()
	}))
}
