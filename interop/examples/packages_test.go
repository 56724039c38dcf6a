//go:build unix

package examples

import (
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/must"
)

// elsewhere is in the message for a platform without servers.
const elsewhere = "use the container image"

// showsOwnLog expects the failed tests of a run to show their own faults, once each, and none of the tests that have passed.
// Those tests share a cluster: one pauses a broker and passes, and the others kill a broker and stop the ensemble.
func showsOwnLog(t *testing.T, output string) {
	t.Helper()
	for text, want := range map[string]int{"fault=pause": 0, "fault=kill": 1, "fault=stop-ensemble": 1} {
		if got := strings.Count(output, text); got != want {
			t.Errorf("%s is there %d times, not %d:\n%s", text, got, want, output)
		}
	}
}

func TestPython(t *testing.T) {
	m := newManual(t, newClone(t), "python")
	m.build()
	p := newProject(t, "python")
	p.run("python3 -m venv env")
	m.install(p)
	p.run(m.example("python"), "1 passed")
	p.run("understudy version", "understudy version")

	p.add("testdata/python", ".")
	m.addCode(p, "python", "test_manual_%d.py")
	p.run("pip install -r clients.txt")
	p.run("pytest -W error test_package.py")
	p.run("pytest test_listeners.py test_manual_*.py")
	p.fail("pytest failing.py", "2 failed", logOfKill, "fault=stop-ensemble")
	showsOwnLog(t, p.fail("pytest sharing.py", "2 failed, 1 passed, 1 error"))
	p.kill("python waiting.py")

	p.run("pip install --no-index --force-reinstall dist/*-any.whl")
	p.fail("pytest test_transaction.py", elsewhere)
}

func TestNode(t *testing.T) {
	m := newManual(t, newClone(t), "node")
	m.build()
	t.Run("production", func(t *testing.T) { installsOnlyForTests(t, m) })

	p := newProject(t, "node")
	p.run("npm install")
	m.install(p)
	p.run(m.example("node"), "pass 1")
	p.run("npx --offline understudy version", "understudy version")

	p.add("testdata/node", ".")
	m.addCode(p, "js", "manual-%d.mjs")
	p.run("npm install --save-dev --no-audit jest@30.5.2 vitest@3.2.4 typescript@5.9.3 @types/node@20.19.25 && npm ci --no-audit")
	p.run("node --test package.mjs listeners.mjs manual-*.mjs", "fail 0")
	p.run("npx tsc --strict --noEmit --module node16 --target es2022 --types node --allowJs --checkJs package.mjs listeners.mjs manual-*.mjs")
	p.fail("node --test failing.mjs", "pass 1", "fail 1", logOfKill)
	p.fail("npx jest --env understudy/jest failing.jest", "1 failed, 1 passed", logOfKill)
	p.fail("npx vitest run failing.vitest", "1 failed | 1 passed", logOfKill)
	showsOwnLog(t, p.fail("node --test sharing.mjs", "fail 2"))
	showsOwnLog(t, p.fail("npx jest --env understudy/jest sharing.jest", "2 failed, 1 passed"))
	showsOwnLog(t, p.fail("npx vitest run sharing.vitest", "2 failed | 1 passed"))
	p.kill("node waiting.mjs")
	p.kill("exec node runner.mjs")

	p.fail(`node -e 'Object.defineProperty(process, "platform", { value: "win32" }); require("understudy").start()'`, elsewhere)
}

// installsOnlyForTests has the packages of two platforms, as a team would.
func installsOnlyForTests(t *testing.T, m *manual) {
	p := newProject(t, "node")
	p.run(`mkdir dist && echo '{"name": "shop", "version": "1.0.0"}' >package.json`)
	must.NoError(t, foreign.BuildFixtures(binary, filepath.Join(p.folder, "dist"), "node"))
	_, install := m.commands()
	install = strings.ReplaceAll(install, m.version, foreign.FixturesVersion)
	p.runWithoutRegistry(install + "npm ci --no-audit && npx --offline understudy version")
	p.runWithoutRegistry("npm ci --no-audit --omit=dev")
	p.run(`! find node_modules -type f -path '*understudy*' | grep .`)

	// Without a program, the remedy is its file.
	p.run("rm -rf node_modules package-lock.json && echo {} >package.json")
	p.runWithoutRegistry("npm install --no-audit ./dist/understudy-*-npm.tgz")
	p.fail("npx --offline understudy version", "install the file understudy-"+foreign.FixturesVersion+"-npm-")
}

// TestRenamed gives the packages their public names. The manual's lines and the examples work as before.
func TestRenamed(t *testing.T) {
	clone := newClone(t)
	for _, mistake := range []string{"--pypi understudy", "--npm Shop", "--maven shop", "--npm"} {
		clone.fail("packaging/rename example.org/Owner/understudy " + mistake)
		clone.run("git diff --exit-code")
	}
	clone.run("packaging/rename github.com/Owner/understudy --pypi kafka-understudy", "npm: @owner/understudy, Maven: io.github.owner:")
	clone.environment = append(clone.environment, "PROGRAM="+binary)
	clone.run(`mkdir dist && cp LICENSE dist && cp "$PROGRAM" "dist/understudy-$(go env GOOS)-$(go env GOARCH)"
		fixtures/build dist ` + foreign.FixturesVersion)
	in := func(language string) (*manual, *project) {
		m := newManual(t, clone, language)
		m.version = foreign.FixturesVersion
		return m, newProjectFrom(t, filepath.Join(clone.folder, "examples", language))
	}

	m, p := in("python")
	p.run("python3 -m venv env")
	m.install(p)
	p.run(m.example("python")+" && pip freeze", "1 passed", "kafka-understudy==")

	m, p = in("node")
	p.run("npm install")
	m.install(p)
	p.run(m.example("node")+" && cat node_modules/understudy/package.json", "pass 1", `"@owner/understudy"`, `"@owner/understudy-linux-`)

	m, p = in("java")
	clone.removeFromMaven("io/github/owner/understudy/" + m.version)
	m.install(clone)
	p.runWithoutRegistry(m.example("java")+" -B && cat pom.xml", passed(1), "<groupId>io.github.owner<")
	if dependencies := m.code("xml")[0]; strings.Count(dependencies, "<groupId>io.github.owner<") != 2 {
		t.Error("the manual has", dependencies)
	}
}
