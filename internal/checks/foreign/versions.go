package foreign

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/tools/fleet"
)

// This file serves the tests of many versions of one program. They keep what they compile in the cache folder, too.

// cached is installed for a test.
func cached(t testing.TB, kind string, key []string, install func(dir string) error) string {
	t.Helper()
	dir, err := installed(kind, strings.Join(key, " "), install)
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// At returns a set with another version of Kafka's jars.
func (s Set) At(version string) Set {
	s.Jars = slices.Clone(s.Jars)
	for i, jar := range s.Jars {
		if part := strings.Split(jar, ":"); part[0] == "org.apache.kafka" {
			part[2] = version
			s.Jars[i] = strings.Join(part, ":")
		}
	}
	return s
}

// ZooKeeperOf is the server and client of a version of ZooKeeper.
func ZooKeeperOf(version string) Set {
	return Set{Name: "zookeeper", Jars: []string{
		"org.apache.zookeeper:zookeeper:" + version, "org.xerial.snappy:snappy-java:1.1.10.7", "io.dropwizard.metrics:metrics-core:4.1.12.1",
	}}
}

// OlderZooKeeper runs the members of an ensemble with a version of Apache ZooKeeper. It runs no brokers.
func OlderZooKeeper(t testing.TB, version string) *fleet.Program {
	t.Helper()
	dir := jars(t, ZooKeeperOf(version))
	return ApacheFrom("", dir, filepath.Join(dir, "log4j.properties"))
}

// Artifacts returns a folder with jars (group:artifact:version), without their dependencies. Unlike a Set, it can have
// many versions of one jar, and so Maven runs only once.
func Artifacts(t testing.TB, jars ...string) string {
	t.Helper()
	need(t, "java and mvn", "java", "mvn")
	return cached(t, "artifacts", jars, func(dir string) error {
		var pom strings.Builder
		pom.WriteString("<project><modelVersion>4.0.0</modelVersion><groupId>interop</groupId><artifactId>jars</artifactId>" +
			"<version>1</version><build><plugins><plugin><artifactId>maven-dependency-plugin</artifactId><configuration><artifactItems>\n")
		for _, jar := range jars {
			part := strings.Split(jar, ":")
			fmt.Fprintf(&pom, "<artifactItem><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></artifactItem>\n",
				part[0], part[1], part[2])
		}
		pom.WriteString("</artifactItems></configuration></plugin></plugins></build></project>\n")
		harness.WriteFile(t, dir, "pom.xml", pom.String())
		return run(dir, "mvn", "-q", "-B", "dependency:copy", "-DoutputDirectory="+dir)
	})
}

// Classes compiles files of Java, and returns the folder with their classes.
func Classes(t testing.TB, classPath string, files ...string) string {
	t.Helper()
	need(t, "javac", "javac")
	key := []string{classPath}
	for _, file := range files {
		key = append(key, harness.ReadFile(t, file))
	}
	return cached(t, "classes", key, func(dir string) error {
		return run("", "javac", append([]string{"-J-XX:TieredStopAtLevel=1", "-nowarn", "-d", dir, "-cp", classPath}, files...)...)
	})
}

// PythonOf returns the command of a version of Python, from conda-forge, that can import the pip requirements.
// Old packages have no wheels for the system's Python.
func PythonOf(t testing.TB, version string, requirements ...string) []string {
	t.Helper()
	need(t, "Python "+version, "micromamba")
	home := cached(t, "conda", []string{"python", version}, func(dir string) error {
		return run(dir, "micromamba", "create", "-y", "-q", "-p", filepath.Join(dir, "env"), "-c", "conda-forge", "python="+version, "pip")
	})
	python := filepath.Join(home, "env", "bin", "python")
	packages := cached(t, "wheels", append([]string{version}, requirements...), func(dir string) error {
		pip := []string{"-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile", "--only-binary=:all:", "--target", dir}
		return run(dir, python, append(pip, requirements...)...)
	})
	return []string{"env", "PYTHONPATH=" + packages, python}
}

// GoProgram builds the source texts of a main package that requires modules ("PATH VERSION"), and returns the program.
// The first module is not optimised, which saves much of the time.
func GoProgram(t testing.TB, modules []string, sources ...string) string {
	t.Helper()
	need(t, "go", "go")
	dir := cached(t, "go", slices.Concat(modules, sources), func(dir string) error {
		harness.WriteFile(t, dir, "go.mod", "module program\n\ngo 1.24\n\nrequire "+strings.Join(modules, "\nrequire ")+"\n")
		for i, source := range sources {
			harness.WriteFile(t, dir, fmt.Sprint("file", i, ".go"), source)
		}
		return run(dir, "go", "build", "-mod=mod", "-buildvcs=false", "-gcflags="+strings.Fields(modules[0])[0]+"/...=-N -l")
	})
	return filepath.Join(dir, "program")
}
