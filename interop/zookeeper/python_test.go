package zookeeper

import (
	"os/exec"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
)

func TestKazoo(t *testing.T) {
	python := foreign.Python(t, "kazoo==2.11.0")
	ctx := harness.Limited(t)
	report(t, exec.CommandContext(ctx, python, "testdata/kazoo_recipes.py", server(t)))
}
