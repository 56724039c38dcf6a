package containers

import (
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/interop/pages"
)

func TestImage(t *testing.T) {
	e := start(t)
	// Only a variable tells the modules of Testcontainers to use another image.
	for name, module := range map[string]struct {
		program func(t *testing.T) *exec.Cmd
		modes   int
	}{
		"Testcontainers for Java":    {java, 3},
		"Testcontainers for Go":      {golang, 1},
		"Testcontainers for Python":  {python, 2},
		"Testcontainers for Node.js": {node, 2},
	} {
		t.Run(name, func(t *testing.T) {
			report := harness.CombinedOutput(t, e.inside(t, module.program(t)))
			if strings.Count("\n"+report, "\nok ") != module.modes {
				t.Errorf("not all of %d modes worked:\n%s", module.modes, report)
			}
		})
	}
	t.Run("steps of Testcontainers for Rust", func(t *testing.T) { testRust(t, e) })
	t.Run("docs", func(t *testing.T) { testPage(t, e) }) // before the cluster of compose takes its port
	t.Run("compose", func(t *testing.T) { testCompose(t, e) })
	t.Run("compose for KRaft", func(t *testing.T) { testKRaft(t, e) })
	t.Run("Bitnami's variables", func(t *testing.T) { testBitnami(t, e) })
	t.Run("commands of manifests", func(t *testing.T) { testCommands(t, e) })
}

// testCommands runs scripts that rely on the shell, the users, the folders and the tools of the original images.
func testCommands(t *testing.T, e *engine) {
	for name, script := range map[string]string{
		"a new id for a cluster": `
			[[ $(kafka-storage random-uuid) =~ ^[A-Za-z0-9_]{22}$ ]]`,
		"a StatefulSet of the image zookeeper": `
			[[ zk-1 =~ -([0-9]+)$ ]]
			chown -R zookeeper:zookeeper $ZOO_DATA_DIR $ZOO_DATA_LOG_DIR
			echo $((BASH_REMATCH[1] + 1)) >$ZOO_DATA_DIR/myid
			printf '%s\n' dataDir=$ZOO_DATA_DIR tickTime=$ZOO_TICK_TIME '4lw.commands.whitelist=*' >$ZOO_CONF_DIR/zoo.cfg
			for ((i = 2; i <= 2; i++)); do echo "server.$i=localhost:2888:3888;2181"; done >>$ZOO_CONF_DIR/zoo.cfg
			./bin/zkServer.sh start-foreground &
			cub zk-ready localhost:2181/absent 120
			exec 3<>/dev/tcp/localhost/2181
			echo conf >&3
			grep -x dataDir=/data/version-2 <&3
			grep -x 2 /data/myid`,
		"the commands of Kubernetes' tutorial": `
			if zookeeper-ready 2182 || start-zookeeper --misspelt=1; then exit 1; fi
			start-zookeeper --servers=1 --client_port=2182 --data_dir=/data --data_log_dir=/data/log --heap=1G &
			cub zk-ready localhost:2182 120
			zookeeper-ready 2182
			ls /data/log/*.wal`,
		"a key that is appended for cp-zookeeper": `
			echo clientPort=2182 >>/etc/kafka/zookeeper.properties
			ZOOKEEPER_CLIENT_PORT=2181 /etc/confluent/docker/launch &
			cub zk-ready localhost:2182 120
			if cub zk-ready localhost:2181 1; then exit 1; fi`,
		"the status of a member": `
			export ZOO_MY_ID=2 ZOO_SERVERS='server.2=localhost:2888:3888;127.0.0.2:2182' ZOO_4LW_COMMANDS_WHITELIST=ruok
			if zkServer.sh status; then exit 1; fi
			zkServer.sh start-foreground &
			cub zk-ready 127.0.0.2:2182 120
			zkServer.sh status`,
		"a script that waits for a broker": `
			/etc/kafka/docker/run KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9093 &
			cub kafka-ready -b localhost:9093 1 120
			cub kafka-ready 1 120 -z localhost:2181
			for way in '-b localhost:9093' '-z localhost:2181'; do
				if cub kafka-ready $way 2 1; then exit 1; fi
			done
			mkdir /tmp/registry && touch /tmp/registry/config && busybox httpd -p 127.0.0.1:8081 -h /tmp/registry
			cub sr-ready 127.0.0.1 8081 120
			if cub kr-ready 127.0.0.1 8081 1; then exit 1; fi`,
	} {
		t.Run(name, func(t *testing.T) {
			harness.CombinedOutput(t, e.inside(t, exec.CommandContext(harness.Limited(t), "podman", "run", "--rm", "--network=none", "--hostname=zk-0", image, "bash", "-c", "set -ex"+script)))
		})
	}
}

// testPage runs the commands of docs/containers.md, with podman in place of Docker.
func testPage(t *testing.T, e *engine) {
	page, err := pages.Read(harness.ReadFile(t, "../../docs/containers.md"))
	if err != nil || len(page.Steps) == 0 {
		t.Fatalf("%d steps, %v", len(page.Steps), err)
	}
	const docker = `docker() {
		if [ "$1" != run ]; then podman "$@"; return; fi
		shift
		container=$(podman run -d "$@") # the next command is typed when it is ready
		until podman logs "$container" 2>&1 | grep '^understudy ready'; do sleep 0.1; done
	}
	`
	harness.CombinedOutput(t, e.inside(t, exec.CommandContext(harness.Limited(t), "bash", "-euc", docker+strings.Join(page.Steps, "\n")+"\npodman rm -f -t 0 $container")))
}

// testBitnami writes a record, and reads it in new containers with the same volumes. The broker
// and the tools have to log in.
func testBitnami(t *testing.T, e *engine) {
	run := func(program string, arguments ...string) string {
		t.Helper()
		return harness.CombinedOutput(t, e.inside(t, exec.CommandContext(harness.Limited(t), program, arguments...)))
	}
	compose := func(arguments ...string) {
		t.Helper()
		run("podman-compose", append([]string{"--project-name", "bitnami", "-f", "testdata/bitnami.yaml"}, arguments...)...)
	}
	up := func() {
		t.Helper()
		compose("up", "-d")
		harness.Until(t, "the broker's start", func() error {
			if log := run("podman", "logs", "bitnami_kafka_1"); !strings.Contains(log, "understudy ready") {
				return errors.New(log)
			}
			return nil
		})
	}
	inKafka := func(script string) string {
		t.Helper()
		return run("podman", "exec", "bitnami_kafka_1", "sh", "-ec", script)
	}
	up()
	inKafka("echo la | kafka-console-producer.sh --bootstrap-server kafka:9092 --topic songs --producer.config /opt/bitnami/kafka/config/producer.properties")
	compose("down")
	up()
	if song := inKafka("/opt/bitnami/kafka/bin/kafka-console-consumer.sh --bootstrap-server kafka:9092 --topic songs --from-beginning --max-messages 1 " +
		"--consumer.config /opt/bitnami/kafka/config/consumer.properties"); !strings.Contains(song, "la\n") {
		t.Errorf("read %q in new containers", song)
	}
	if id := run("podman", "exec", "bitnami_zookeeper_1", "zkCli.sh", "ls", "/brokers/ids"); !strings.Contains(id, "[7]") {
		t.Errorf("the brokers are %s", id)
	}
	run("podman", "exec", "bitnami_zookeeper_1", "/opt/bitnami/scripts/zookeeper/healthcheck.sh")
}

func java(t *testing.T) *exec.Cmd {
	return foreign.Java(harness.Limited(t), t, foreign.Testcontainers, "testdata/Modules.java")
}

func golang(t *testing.T) *exec.Cmd {
	program := filepath.Join(t.TempDir(), "module")
	build := exec.CommandContext(harness.Limited(t), "go", "build", "-o", program, ".")
	build.Dir = "testdata/golang"
	build.Env = append(build.Environ(), "GOWORK=off")
	harness.CombinedOutput(t, build)
	return exec.CommandContext(harness.Limited(t), program)
}

func python(t *testing.T) *exec.Cmd {
	interpreter := foreign.Python(t, "testcontainers==4.15.0", "packaging==25.0", "kafka-python==3.0.12")
	return exec.CommandContext(harness.Limited(t), interpreter, "testdata/modules.py")
}

func node(t *testing.T) *exec.Cmd {
	packages := foreign.Node(t, "@testcontainers/kafka@11.14.0", "kafkajs@2.2.4")
	command := exec.CommandContext(harness.Limited(t), "node", "testdata/modules.js")
	command.Env = []string{"NODE_PATH=" + filepath.Join(packages, "node_modules")}
	return command
}

// testKRaft reaches the broker at the container's name, and at the published port.
func testKRaft(t *testing.T, e *engine) {
	c := &launched{t: t, e: e, id: "kraft_broker_1", address: "localhost:9192"}
	c.run("podman-compose", "--project-name", "kraft", "-f", "testdata/kraft.yaml", "up", "-d")
	c.run("podman", "exec", c.id, "cub", "kafka-ready", "-b", "broker:29092", "1", "120")
	c.writeAndRead()
}

// testCompose starts the cluster of examples/compose.yaml, and restarts all of it.
func testCompose(t *testing.T, e *engine) {
	run := func(program string, arguments ...string) *exec.Cmd {
		t.Helper()
		return e.inside(t, exec.CommandContext(harness.Limited(t), program, arguments...))
	}
	compose := func(arguments ...string) {
		t.Helper()
		harness.CombinedOutput(t, run("podman-compose", append([]string{"-f", "../../examples/compose.yaml"}, arguments...)...))
	}
	program := foreign.Kcat(t)
	kcat := func(brokers string, arguments ...string) *exec.Cmd {
		t.Helper()
		return run(program, append([]string{"-b", brokers}, arguments...)...)
	}
	brokers := []string{"localhost:9092", "localhost:9093", "localhost:9094"}
	up := func() {
		t.Helper()
		compose("up", "-d")
		for _, broker := range brokers { // each has to know the others before it can create a topic
			harness.Until(t, broker+" knows all brokers", func() error {
				if listing, _ := kcat(broker, "-L", "-m", "5").CombinedOutput(); !strings.Contains(string(listing), "3 brokers") { // it fails until the broker is ready
					return errors.New(string(listing))
				}
				return nil
			})
		}
	}
	up()
	harness.CombinedOutput(t, kcat(brokers[0], "-P", "-t", "songs", "-X", "acks=all", "-l", "testdata/song"))
	compose("down")
	up()
	if song := harness.CombinedOutput(t, kcat(brokers[0], "-C", "-q", "-t", "songs", "-o", "beginning", "-c", "2")); !strings.Contains(song, "la\nla\n") {
		t.Errorf("read %q after a restart", song)
	}
	if topics := harness.CombinedOutput(t, run("podman", "exec", "examples_broker-1_1", "kafka-topics.sh", "--bootstrap-server", "broker-1:29092", "--list")); !strings.Contains(topics, "songs") {
		t.Errorf("kafka-topics.sh --list: %s", topics)
	}
	if mode := harness.CombinedOutput(t, run("podman", "exec", "examples_coordinator-1_1", "zkServer.sh", "status")); !strings.Contains(mode, "Mode: ") {
		t.Errorf("zkServer.sh status: %s", mode)
	}
}
