package monitoring

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/tools/fleet"
)

var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

// query returns the value of an expression, or "" while there is none.
func query(address, expression string) string {
	response, err := http.Get("http://" + address + "/api/v1/query?query=" + url.QueryEscape(expression))
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	var answer struct {
		Data struct {
			Result []struct{ Value [2]any }
		}
	}
	if json.NewDecoder(response.Body).Decode(&answer) != nil || len(answer.Data.Result) != 1 {
		return ""
	}
	return fmt.Sprint(answer.Data.Result[0].Value[1])
}

// dashboard returns the expressions of Grafana's panels.
func dashboard(t *testing.T, examples string) (expressions []string) {
	t.Helper()
	text := harness.ReadFile(t, filepath.Join(examples, "dashboard.json"))
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(text), &board); err != nil {
		t.Fatal(err)
	}
	for _, panel := range board.Panels {
		for _, target := range panel.Targets {
			expressions = append(expressions, strings.ReplaceAll(target.Expr, "$__rate_interval", "1m"))
		}
	}
	return expressions
}

func TestPrometheus(t *testing.T) {
	longtest.Require(t)
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs Prometheus and promtool: ", err)
	}
	examples, err := filepath.Abs("../../examples/monitoring")
	if err != nil {
		t.Fatal(err)
	}
	for _, arguments := range [][]string{{"check", "config", "prometheus.yml"}, {"test", "rules", "alerts_test.yml"}} {
		command := exec.CommandContext(t.Context(), "promtool", arguments...)
		command.Dir = examples
		harness.CombinedOutput(t, command)
	}

	brokerHTTP, memberHTTP, prometheus := porttest.Address(t), porttest.Address(t), porttest.Address(t)
	_, port, _ := net.SplitHostPort(memberHTTP)
	f := harness.StartFleet(t, fleet.Options{
		Binary: program, Members: 1, Brokers: 1,
		BrokerProperties: map[string]string{"understudy.http.address": brokerHTTP, "offsets.topic.replication.factor": "1"},
		MemberProperties: map[string]string{
			"metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
			"metricsProvider.httpHost":  "127.0.0.1", "metricsProvider.httpPort": port,
		},
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client := harness.Client(t, kgo.SeedBrokers(f.Bootstrap()...), kgo.AllowAutoTopicCreation())
	for i := range 7 {
		harness.Produce(t, client, &kgo.Record{Topic: "songs", Value: []byte(strconv.Itoa(i))})
	}

	committed := kadm.Offsets{}
	committed.AddOffset("songs", 0, 5, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(ctx, "listeners", committed); err != nil {
		t.Fatal(err)
	}

	text := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%s/alerts.yml]\nscrape_configs:\n"+
		"  - {job_name: kafka, static_configs: [{targets: ['%s']}]}\n  - {job_name: zookeeper, static_configs: [{targets: ['%s']}]}\n", examples, brokerHTTP, memberHTTP)
	config := harness.WriteFile(t, t.TempDir(), "prometheus.yml", text)
	server := exec.CommandContext(t.Context(), "prometheus", "--config.file="+config, "--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+prometheus)
	server.Stderr = os.Stderr
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	}()
	expected := map[string]string{
		`sum(up)`: "2",
		`sum(kafka_controller_kafkacontroller_activecontrollercount)`:          "1",
		`sum(kafka_server_brokertopicmetrics_messagesin_total{topic="songs"})`: "7",
		`kafka_network_requestmetrics_totaltimems_count{request="Produce"}`:    "7",
		`znode_count > bool 10`:                                   "1",
		`count(ALERTS) or vector(0)`:                              "0",
		`sum(kafka_consumergroup_lag{consumergroup="listeners"})`: "2",
	}
	for _, expression := range dashboard(t, examples) {
		expected["count("+expression+") > bool 0"] = "1" // the panel shows something
	}
	for expression, want := range expected {
		got := ""
		for got != want && ctx.Err() == nil { // Prometheus reads once a second
			if got = query(prometheus, expression); got != want {
				time.Sleep(100 * time.Millisecond)
			}
		}
		if got != want {
			t.Errorf("%s is %q, want %s", expression, got, want)
		}
	}
}
