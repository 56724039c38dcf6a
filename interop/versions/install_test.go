package versions

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
)

const javaLog = "org.slf4j:slf4j-simple:1.7.36"

// javaLibraries suit Kafka's client from 0.10 on.
var javaLibraries = []string{
	"org.slf4j:slf4j-api:1.7.36", javaLog,
	"com.github.luben:zstd-jni:1.5.6-4", "at.yawk.lz4:lz4-java:1.10.1", "org.xerial.snappy:snappy-java:1.1.10.5",
}

// goLibraries are the same for all clients in Go, so that they are compiled once.
var goLibraries = []string{
	"github.com/jcmturner/gokrb5/v8 v8.4.4",
	"github.com/klauspost/compress v1.20.3",
	"github.com/pierrec/lz4/v4 v4.1.33",
	"golang.org/x/crypto v0.57.0",
	"golang.org/x/net v0.60.0",
}

var pythonCodecs = []string{"lz4==4.3.3", "python-snappy==0.7.3", "zstandard==0.23.0", "cramjam==2.8.3", "xxhash==3.5.0"}

func jvm(class string, classPath ...string) []string {
	return []string{
		"java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", strings.Join(classPath, string(os.PathListSeparator)), class,
	}
}

// installJava compiles the driver once, against 3.9, which still has the old methods. Java links a method when it is
// first called.
func installJava(t *testing.T, version string) []string {
	var all []string
	for _, v := range javaVersions {
		all = append(all, "org.apache.kafka:kafka-clients:"+v)
	}
	dir := foreign.Artifacts(t, all...)
	jar := func(v string) string { return filepath.Join(dir, "kafka-clients-"+v+".jar") }
	classes := foreign.Classes(t, jar("3.9.2"),
		"testdata/java/Driver.java", "testdata/java/KafkaDriver.java", "testdata/java/Administrator.java")
	classPath := []string{classes, jar(version)}
	if !atLeast(version, "0.10") { // it calls what later versions of this library lack
		classPath = append(classPath, filepath.Join(foreign.Artifacts(t, "net.jpountz.lz4:lz4:1.2.0"), "*"))
	}
	return jvm("KafkaDriver", append(classPath, filepath.Join(foreign.Artifacts(t, javaLibraries...), "*"))...)
}

func installZooKeeper(t *testing.T, version string) []string {
	classes := foreign.Classes(t, foreign.ClassPath(t, foreign.ZooKeeper39), "testdata/java/Driver.java", "testdata/java/ZooKeeperDriver.java")
	return jvm("ZooKeeperDriver", classes, foreign.ClassPath(t, foreign.ZooKeeperOf(version)))
}

func installCurator(t *testing.T, version string) []string {
	jars := foreign.ClassPath(t, foreign.Set{Name: "curator", Jars: []string{"org.apache.curator:curator-recipes:" + version, javaLog}})
	return jvm("CuratorDriver", foreign.Classes(t, jars, "testdata/java/Driver.java", "testdata/java/CuratorDriver.java"), jars)
}

// python installs a package. Its versions before modern get the Python of their time.
func python(name, modern string, more ...string) func(*testing.T, string) []string {
	return func(t *testing.T, version string) []string {
		interpreter := "3.8"
		if atLeast(version, modern) {
			interpreter = "3.11"
		}
		command := foreign.PythonOf(t, interpreter, append([]string{name + "==" + version}, more...)...)
		return append(command, "-B", "testdata/python/with_"+strings.ReplaceAll(name, "-", "_")+".py")
	}
}

func installKafkajs(t *testing.T, version string) []string {
	modules := filepath.Join(foreign.Node(t, "kafkajs@"+version), "node_modules")
	return []string{"env", "NODE_PATH=" + modules, "node", "testdata/with_kafkajs.js"}
}

func golang(module string) func(*testing.T, string) []string {
	return func(t *testing.T, version string) []string {
		then := module
		if path.Base(module) == "sarama" && !atLeast(version, "1.40") {
			then = "github.com/Shopify/sarama"
		}
		source := strings.ReplaceAll(harness.ReadFile(t, "testdata/golang/"+path.Base(module)+".go"), module, then)
		modules := append([]string{then + " v" + version}, goLibraries...)
		return []string{foreign.GoProgram(t, modules, source, harness.ReadFile(t, "testdata/golang/driver.go"))}
	}
}
