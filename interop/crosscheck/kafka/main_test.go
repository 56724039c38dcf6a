package kafka

import (
	"testing"
	"time"

	"understudy/internal/checks/foreign"
)

// maxWait bounds every wait; nothing is expected to take nearly as long.
const maxWait = 2 * time.Minute

// program is the understudy binary under test.
var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }
