//go:build unix

package examples

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
)

func passed(tests int) string {
	return fmt.Sprintf("Tests run: %d, Failures: 0, Errors: 0, Skipped: 0", tests)
}

// removeFromMaven deletes a folder of the local repository after the test.
func (p *project) removeFromMaven(folder string) {
	home, err := os.UserHomeDir()
	must.NoError(p.t, err)
	p.t.Cleanup(func() { must.NoError(p.t, os.RemoveAll(filepath.Join(home, ".m2/repository", folder))) })
}

func TestJava(t *testing.T) {
	m := newManual(t, newClone(t), "java")
	m.build()
	m.clone.removeFromMaven("understudy/understudy/" + m.version)
	m.install(m.clone)
	dist := filepath.Join(m.clone.folder, "dist")
	jars := []string{"API=" + dist + "/understudy-" + m.version + ".jar", "PROGRAM=" + dist + "/understudy-" + m.version + "-" + classifier + ".jar"}
	test := m.example("java") + " -B"

	t.Run("JUnit 5", func(t *testing.T) {
		p := newProject(t, "java")
		p.runWithoutRegistry(test, passed(1))
		p.add("testdata/java/junit5", "src/test/java")
		harness.WriteFile(t, p.folder, "src/test/java/OrdersTest.java", m.code("java")[0])
		p.run(test+" -Dtest='PackageTest,ListenersTest,OrdersTest'", passed(12))
		p.run(test+" -Dtest='InheritedTest*,*Concrete*,FixedPort*' -Dsurefire.runOrder=alphabetical", passed(6))
		p.fail(test+" -Dtest=Failing", "Failures: 2", logOfKill, "fault=stop-ensemble")
		showsOwnLog(t, p.fail(test+" -Dtest=Sharing", "Failures: 2"))
	})
	t.Run("Spring", func(t *testing.T) {
		p := newProject(t, "spring")
		p.add("testdata/java/spring", "src/test/java/example")
		p.runWithoutRegistry(test, passed(3))
	})
	t.Run("JUnit 4", func(t *testing.T) {
		p := newProjectFrom(t, "testdata/java/junit4")
		pom := harness.ReadFile(t, filepath.Join(p.folder, "pom.xml"))
		harness.WriteFile(t, p.folder, "pom.xml", strings.Replace(pom, "<!-- the manual's lines -->", m.code("xml")[0], 1))
		harness.WriteFile(t, p.folder, "LoginTest.java", m.code("java")[1])
		p.runWithoutRegistry("mvn -B test", passed(1), "JUnit4Provider")
	})
	t.Run("Gradle", func(t *testing.T) {
		p := newProjectFrom(t, "testdata/java/gradle")
		p.add(dist, "dist")
		script := harness.ReadFile(t, filepath.Join(p.folder, "build.gradle"))
		harness.WriteFile(t, p.folder, "build.gradle", script+m.code("gradle")[0])
		p.environment = append(p.environment, "GRADLE="+foreign.Gradle(t, "9.2.0"))
		p.run(`"$GRADLE" --no-daemon test`, "runsInModule() PASSED")
	})
	t.Run("only our jars", func(t *testing.T) {
		p := newProjectFrom(t, "testdata/java/plain")
		p.environment = append(p.environment, jars...)
		p.run(`javap -v -cp "$API" understudy.UnderstudyCluster`, "major version: 52") // Java 8
		p.run(`javac -Xlint:all -Werror -cp "$API" -d classes *.java`)
		const java = `java -cp "classes:$API:$PROGRAM" `
		p.run(java+"Busy", "50 starts of 1 program")
		p.kill(java + "Waiting")
		p.fail(java+"'-Dos.name=Windows 11' Waiting", elsewhere)
		p.fail(`java -cp "classes:$API" Waiting`, "add the jar of understudy with the classifier "+classifier)

		p.run(`javac -p "$API" -d modular module/module-info.java module/example/Main.java`)
		p.run(`java -p "modular:$API:$PROGRAM" -m example/example.Main`, "127.0.0.1:")
		p.run(`java -p "modular:$API" -cp "$PROGRAM" -m example/example.Main`, "127.0.0.1:")
	})
}
