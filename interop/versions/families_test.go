package versions

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// family is a client library with its tested versions. docs/compatibility.md has their ranges.
type family struct {
	name     string
	versions []string
	// since has the first version with each ability. No version has one that is left out.
	since map[ability]string
	// install returns the command that starts the driver.
	install func(t *testing.T, version string) []string
}

// ability is something that not all clients of Kafka can do.
type ability int

const (
	snappyAndLZ4 ability = iota
	zstd
	transactions
	// movesTransactions: a transactional producer outlives its coordinators. Three clients have faults of their own:
	//   - aiokafka keeps dialling the dead one.
	//   - kafka-python finds the next one, but drops the request that it was about to send.
	//   - librdkafka 1.5 keeps dialling, too. After NOT_COORDINATOR it reports an abort without sending EndTxn.
	movesTransactions
	transactionsV2 // an epoch for each transaction (KIP-890)
	creates        // these three are commands
	describes
	administers
)

const always = "0"

var javaVersions = strings.Fields(`0.9.0.1 0.10.0.1 0.10.1.1 0.10.2.2 0.11.0.3 1.0.2 1.1.1
	2.0.1 2.1.1 2.2.2 2.3.1 2.4.1 2.5.1 2.6.3 2.7.2 2.8.2
	3.0.2 3.1.2 3.2.3 3.3.2 3.4.1 3.5.2 3.6.2 3.7.2 3.8.1 3.9.2 4.0.1 4.1.1 4.2.0`)

// The clients of Kafka.
var (
	java = &family{
		name: "java", install: installJava, versions: javaVersions,
		since: map[ability]string{
			snappyAndLZ4: always, zstd: "2.1", transactions: "0.11", transactionsV2: "4.0",
			movesTransactions: always, creates: "0.11", describes: "2.0", administers: "0.11",
		},
	}
	confluentKafka = &family{
		name: "confluent-kafka", install: python("confluent-kafka", "2.3"),
		versions: strings.Fields("1.5.0 1.9.2 2.3.0 2.6.1 2.16.1"),
		since: map[ability]string{
			snappyAndLZ4: always, zstd: always, transactions: always, movesTransactions: "1.9", creates: always, describes: "1.6",
		},
	}
	kafkaPython = &family{
		name: "kafka-python", install: python("kafka-python", "3.0", pythonCodecs...),
		versions: strings.Fields("1.4.7 2.0.2 2.2.15 3.0.12"),
		since:    map[ability]string{snappyAndLZ4: always, zstd: "2.0.2", transactions: "2.2", creates: always},
	}
	aiokafka = &family{
		name: "aiokafka", install: python("aiokafka", "0.12", append([]string{"kafka-python==2.0.2"}, pythonCodecs...)...),
		versions: strings.Fields("0.8.1 0.10.0 0.12.0"),
		since:    map[ability]string{snappyAndLZ4: always, zstd: always, transactions: always},
	}
	kafkajs = &family{
		name: "kafkajs", install: installKafkajs, versions: strings.Fields("1.16.0 2.2.4"),
		since: map[ability]string{transactions: always, movesTransactions: always, creates: always, describes: always},
	}
	sarama = &family{
		name: "sarama", install: golang("github.com/IBM/sarama"), versions: strings.Fields("1.38.1"),
		since: map[ability]string{
			snappyAndLZ4: always, zstd: "1.43", transactions: "1.37", movesTransactions: always, creates: always, describes: always,
		},
	}
	franzGo = &family{
		name: "franz-go", install: golang("github.com/twmb/franz-go"), versions: strings.Fields("1.22.2"),
		since: map[ability]string{
			snappyAndLZ4: always, zstd: always, transactions: always, transactionsV2: "1.19",
			movesTransactions: always, creates: always, describes: always,
		},
	}
	kafkaGo = &family{
		name: "kafka-go", install: golang("github.com/segmentio/kafka-go"), versions: strings.Fields("0.4.17 0.4.51"),
		since: map[ability]string{snappyAndLZ4: always, zstd: always, creates: always, describes: always},
	}
)

// The clients of ZooKeeper.
var (
	// 3.4.13 and 3.4.14 cannot resolve addresses on Java 14 and later.
	zookeeper = &family{name: "zookeeper", install: installZooKeeper, versions: strings.Fields("3.4.6 3.4.12 3.5.10 3.6.4 3.7.2 3.8.4 3.9.5")}
	curator   = &family{name: "curator", install: installCurator, versions: strings.Fields("2.13.0 4.3.0 5.2.1 5.9.0")}
	kazoo     = &family{name: "kazoo", install: python("kazoo", "2.10"), versions: strings.Fields("2.5.0 2.8.0 2.11.0")}
)

func (f *family) can(version string, a ability) bool {
	first, ever := f.since[a]
	return ever && atLeast(version, first)
}

// each runs a scenario with every version.
func (f *family) each(t *testing.T, scenario func(t *testing.T, f *family, version string)) {
	for _, version := range f.versions {
		t.Run(f.name+"-"+version, func(t *testing.T) {
			t.Parallel()
			scenario(t, f, version)
		})
	}
}

func atLeast(version, first string) bool {
	numbers := func(text string) (all []int) {
		for part := range strings.SplitSeq(text, ".") {
			number, _ := strconv.Atoi(part) // they are constants of this package
			all = append(all, number)
		}
		return all
	}
	return slices.Compare(numbers(version), numbers(first)) >= 0
}
