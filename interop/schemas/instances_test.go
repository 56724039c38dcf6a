package schemas

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/port"
	"understudy/internal/tools/fleet"
)

// The registry fences its writers by what brokers do with sequence numbers, so these tests ask each kind of broker.

func TestTwoInstancesOnOurBrokers(t *testing.T) {
	longtest.Require(t)
	servers := harness.StartFleet(t, fleet.Options{Binary: program, Members: 1, Brokers: 3})
	twoInstances(t, servers.Bootstrap(), func(id int32) {
		leader, _ := servers.Broker(id)
		leader.Kill()
	})
}

// With Apache's defaults, a single broker can have neither groups nor transactions.
func TestTwoInstancesOnOneBrokerOfApache(t *testing.T) {
	apache := foreign.Apache(t)
	servers := harness.StartFleet(t, fleet.Options{
		Binary: program, Members: 1, Brokers: 1, BrokerProgram: func(int) *fleet.Program { return apache }, StartTimeout: harness.MaxWait,
		BrokerProperties: map[string]string{"offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3"},
	})
	twoInstances(t, servers.Bootstrap(), func(int32) {})
}

func TestTwoInstancesOnKafka4(t *testing.T) {
	_, bootstrap := foreign.KRaft(harness.Limited(t), t, 1)
	admin := kadm.NewClient(harness.Client(t, kgo.SeedBrokers(bootstrap)))
	// Only where groups can exist does the registry ask for those of other registries.
	harness.Until(t, "a coordinator of groups", func() error { return admin.FindGroupCoordinators(t.Context(), "any").Error() })
	twoInstances(t, []string{bootstrap}, func(int32) {})
}

func startInstance(t *testing.T, brokers []string, address string) *fleet.Process {
	t.Helper()
	process, err := fleet.Start(harness.Limited(t), fleet.ProcessSpec{
		Name: "registry", Command: []string{program, "registry", "-c", strings.Join(brokers, ","), "--listen", address},
		LogFile: filepath.Join(t.TempDir(), "log"),
		Await: func(ctx context.Context) error {
			return fleet.Poll(ctx, 10*time.Millisecond, func() error {
				_, err := exchange(ctx, "GET", "http://"+address+"/", "")
				return err
			})
		},
	})
	must.NoError(t, err)
	t.Cleanup(process.Kill)
	return process
}

// registered is an answer of the registry, or a value in its topic.
type registered struct {
	ID, Version int
	Schema      string
	Message     string // of an error
}

func exchange(ctx context.Context, method, url, body string) (answer registered, err error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return answer, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return answer, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&answer)
	return answer, err
}

// twoInstances lets clients add versions to one subject through two processes, which are frozen and killed.
func twoInstances(t *testing.T, brokers []string, killBroker func(id int32)) {
	ports, err := port.Spare(2)
	must.NoError(t, err)
	addresses := []string{port.Loopback(ports[0]), port.Loopback(ports[1])}
	instances := []*fleet.Process{startInstance(t, brokers, addresses[0]), startInstance(t, brokers, addresses[1])}

	ctx, stop := context.WithCancel(harness.Limited(t))
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	progress, acknowledged := []chan struct{}{make(chan struct{}), make(chan struct{})}, make([][]registered, 4)
	for writer := range acknowledged {
		writers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				schema := fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":"f%d_%d","type":"int","default":0}]}`, writer, n)
				answer, err := exchange(ctx, "POST", "http://"+addresses[writer%2]+"/subjects/s/versions", fmt.Sprintf(`{"schema":%q}`, schema))
				switch {
				case err != nil:
					_ = fleet.Sleep(ctx, 10*time.Millisecond) // the instance was killed
				case answer.Schema != schema:
					t.Errorf("%s: %+v", schema, answer)
					stop()
				default:
					acknowledged[writer] = append(acknowledged[writer], answer)
					select {
					case progress[writer%2] <- struct{}{}:
					default:
					}
				}
			}
		})
	}
	await := func(instances ...int) {
		t.Helper()
		for range 5 {
			for _, instance := range instances {
				select {
				case <-progress[instance]:
				case <-ctx.Done():
					t.Fatalf("instance %d registers nothing", instance)
				}
			}
		}
	}
	await(0, 1)
	for round := range 10 {
		victim := round % 2
		must.NoError(t, instances[victim].Pause())
		await(1 - victim)
		if round < 8 {
			must.NoError(t, instances[victim].Resume())
		} else {
			instances[victim].Kill()
			instances[victim] = startInstance(t, brokers, addresses[victim])
		}
		await(victim)
	}
	topics, err := kadm.NewClient(harness.Client(t, kgo.SeedBrokers(brokers...))).ListTopics(ctx, "_schemas")
	must.NoError(t, err)
	killBroker(topics["_schemas"].Partitions[0].Leader)
	await(0, 1)
	stop()
	writers.Wait()
	checkAcknowledged(t, brokers, addresses, acknowledged)
}

// checkAcknowledged also reads the topic as Confluent's server does. There, ids and versions must count up from 1.
func checkAcknowledged(t *testing.T, brokers, addresses []string, acknowledged [][]registered) {
	highest := 0
	for writer, answers := range acknowledged {
		for _, want := range answers {
			got, err := exchange(t.Context(), "GET", fmt.Sprintf("http://%s/subjects/s/versions/%d", addresses[1-writer%2], want.Version), "")
			if err != nil || got != want {
				t.Fatalf("acknowledged %+v, but the other instance has %+v, %v", want, got, err)
			}
			highest = max(highest, want.ID)
		}
	}
	consumer := harness.Client(t, kgo.SeedBrokers(brokers...), kgo.ConsumeTopics("_schemas"), kgo.FetchIsolationLevel(kgo.ReadUncommitted()))
	for next := 1; next <= highest; {
		for _, r := range harness.Consume(t, consumer, 1) {
			var stored registered
			must.NoError(t, json.Unmarshal(r.Value, &stored))
			if stored.Schema == "" {
				continue
			}
			if stored.ID != next || stored.Version != next {
				t.Fatalf("offset %d has %s, instead of id and version %d", r.Offset, r.Value, next)
			}
			next++
		}
	}
	t.Logf("%d schemas", highest)
}
