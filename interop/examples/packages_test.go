//go:build unix

package examples

import (
	"regexp"
	"testing"

	"understudy/internal/checks/harness"
)

// elsewhere is in the message for a platform without servers.
const elsewhere = "use the container image"

// fromManual returns the first block of a language in the manual's page.
func fromManual(t *testing.T, language string) string {
	t.Helper()
	block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(harness.ReadFile(t, "../../docs/testing.md"))
	if block == nil {
		t.Fatal("the manual has no block of", language)
	}
	return block[1]
}

func TestPython(t *testing.T) {
	p := newProject(t, packages(t, "python"), "python")
	p.run(`python3 -m venv env && env/bin/pip install -r requirements.txt && env/bin/pip install --no-index -f "$DIST" understudy`)
	p.run("pytest", "1 passed")
	p.run("understudy version", "understudy version")

	p.add("testdata/python", ".")
	harness.WriteFile(t, p.folder, "test_manual.py", fromManual(t, "python"))
	p.run("pytest -W error test_package.py test_manual.py")
	p.fail("pytest failing.py", "2 failed", logOfKill, "fault=stop-ensemble")
	p.kill("python waiting.py")

	p.run(`pip install --force-reinstall "$DIST"/*-any.whl`)
	p.fail("pytest test_transaction.py", elsewhere)
}

func TestNode(t *testing.T) {
	p := newProject(t, packages(t, "node"), "node")
	p.run(`npm install
		npm install --offline --save-optional "$DIST"/understudy-$V-npm-*.tgz
		npm install --offline --save-dev "$DIST"/understudy-$V-npm.tgz`)
	p.run("npm test", "pass 1")
	p.run("npx --offline understudy version", "understudy version")

	p.add("testdata/node", ".")
	harness.WriteFile(t, p.folder, "manual.mjs", fromManual(t, "js"))
	p.run("npm install --save-dev jest@30.5.2 vitest@3.2.4 typescript@5.9.3 @types/node@20.19.25 && npm ci")
	p.run("node --test package.mjs manual.mjs", "fail 0")
	p.run("npx tsc --strict --noEmit --module node16 --target es2022 --types node --allowJs --checkJs package.mjs manual.mjs")
	p.fail("node --test failing.mjs", "pass 1", "fail 1", logOfKill)
	p.fail("npx jest --env understudy/jest failing.jest", "1 failed, 1 passed", logOfKill)
	p.fail("npx vitest run failing.vitest", "1 failed | 1 passed", logOfKill)
	p.kill("node waiting.mjs")
	p.kill("exec node runner.mjs")

	p.fail(`node -e 'Object.defineProperty(process, "platform", { value: "win32" }); require("understudy").start()'`, elsewhere)
}

func TestJava(t *testing.T) {
	dist := packages(t, "java")
	p := newProject(t, dist, "java")
	p.run(`cd "$DIST"
		install() { mvn -B -q install:install-file -DpomFile=understudy-$V.pom "$@"; }
		install -Dfile=understudy-$V.jar
		for jar in understudy-$V-*.jar; do
			classifier=${jar#understudy-$V-}
			install -Dfile=$jar -Dclassifier=${classifier%.jar}
		done`)
	const test, passed = "mvn -B test -Dunderstudy.version=$V", "Tests run: 1, Failures: 0, Errors: 0, Skipped: 0"
	p.run(test, passed)
	newProject(t, dist, "spring").run(test, passed)

	p.add("testdata/java", "src/test/java")
	p.run(test+" -Dtest='PackageTest,InheritedTest*'", "Tests run: 6, Failures: 0, Errors: 0, Skipped: 0")
	p.fail(test+" -Dtest=Failing", "Failures: 2", logOfKill, "fault=stop-ensemble")
	const waiting = ` -cp "target/test-classes:$DIST/*:$(find ~/.m2 -name 'junit-jupiter-api-5.11.4.jar' -o -name 'opentest4j-1.3.0.jar' | paste -sd:)" Waiting`
	p.kill("java" + waiting)

	p.fail("java '-Dos.name=Windows 11'"+waiting, elsewhere)
}
