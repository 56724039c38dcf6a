package metric

import (
	"bufio"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The quantiles of summaries, as labels. Dashboards look for exactly these texts.
var (
	KafkaQuantiles     = []string{"0.50", "0.75", "0.95", "0.98", "0.99", "0.999"}
	ZooKeeperQuantiles = []string{"0.5", "0.9", "0.99"}
)

// ContentType is the content type of the output of WritePrometheus.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

var typeNames = map[Kind]string{Gauge: "gauge", Counter: "counter", Summary: "summary"}

// WritePrometheus prints figures in Prometheus' text format, grouped by name. Times are in
// milliseconds, as in Kafka's and ZooKeeper's own metrics.
func WritePrometheus(w io.Writer, list []Metric, quantiles []string) error {
	byName := map[string][]*Metric{}
	for i := range list {
		byName[list[i].Name] = append(byName[list[i].Name], &list[i])
	}
	out := bufio.NewWriterSize(w, 64<<10)
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		metrics := byName[name]
		if text := Help(name); text != "" {
			_, _ = out.WriteString("# HELP " + name + " " + text + "\n")
		}
		_, _ = out.WriteString("# TYPE " + name + " " + typeNames[metrics[0].Kind] + "\n")
		for _, m := range metrics {
			if m.Kind != Summary {
				writeSample(out, name, m.Labels, m.Value)
				continue
			}
			recent := m.Times.Recent(ThisMinute())
			for _, quantile := range quantiles {
				q, _ := strconv.ParseFloat(quantile, 64)
				labels := append(slices.Clip(m.Labels), Label{"quantile", quantile})
				writeSample(out, name, labels, milliseconds(recent.Quantile(q)))
			}
			writeSample(out, name+"_sum", m.Labels, milliseconds(m.Times.Sum))
			writeSample(out, name+"_count", m.Labels, float64(m.Times.Count))
		}
	}
	return out.Flush()
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// writeSample leaves errors to the final Flush. A label that is not UTF-8 would make the whole output
// invalid.
func writeSample(out *bufio.Writer, name string, labels []Label, value float64) {
	line := append(out.AvailableBuffer(), name...)
	for i, label := range labels {
		separator := byte(',')
		if i == 0 {
			separator = '{'
		}
		line = append(append(append(line, separator), label.Name...), `="`...)
		line = append(append(line, escaper.Replace(strings.ToValidUTF8(label.Value, "\uFFFD"))...), '"')
	}
	if len(labels) > 0 {
		line = append(line, '}')
	}
	line = strconv.AppendFloat(append(line, ' '), value, 'g', -1, 64)
	_, _ = out.Write(append(line, '\n'))
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
