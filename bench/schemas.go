package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
)

func schemasCommand() *cobra.Command {
	var options runOptions
	count, sizes := 30, []int{10_000, 100_000}
	cmd := benchmark("schemas", "Measure what the schema registry adds to a start, also with many schemas", &options, func(ctx context.Context, r *run) error {
		if err := fixtureStarts(ctx, r, options.before, count); err != nil {
			return err
		}
		return startsWithSchemas(ctx, r, sizes)
	})
	options.registerBefore(cmd)
	cmd.Flags().IntVar(&count, "count", count, "how many starts of each fixture")
	cmd.Flags().IntSliceVar(&sizes, "schemas", sizes, "how many schemas the registry reads")
	cmd.PreRunE = requirePositive("count", "schemas")
	return cmd
}

// fixtureRow has the starts of one kind of fixture.
type fixtureRow struct {
	name, binary, options string
	registers             bool // the time includes the first registration
	took, processor       []time.Duration
	memory, own           int // KiB, of the last start
}

func fixtureStarts(ctx context.Context, r *run, before []string, count int) error {
	const on = `{"schemaRegistry":true}`
	var rows []*fixtureRow
	for _, other := range before {
		rows = append(rows, &fixtureRow{name: filepath.Base(other), binary: other, options: "{}"})
	}
	rows = append(rows,
		&fixtureRow{name: "without a registry", binary: r.binary, options: "{}"},
		&fixtureRow{name: "with one", binary: r.binary, options: on},
		&fixtureRow{name: "with one, to its first schema", binary: r.binary, options: on, registers: true})
	for range count {
		for _, row := range rows {
			if err := row.start(ctx); err != nil {
				return fmt.Errorf("%s: %w", row.name, err)
			}
		}
	}
	fmt.Printf("a fixture with one broker, %d starts of each in turn; ms and MiB; CPU is the median for start and stop\n\n", count)
	fmt.Printf("%-32s %8s %8s %8s %8s %8s\n", "", "min", "median", "CPU", "VmRSS", "RssAnon")
	for _, row := range rows {
		q := summarise(row.took)
		fmt.Printf("%-32s %8s %8s %8s %8.1f %8.1f\n", row.name, ms(q.minimum), ms(q.median), ms(summarise(row.processor).median),
			float64(row.memory)/1024, float64(row.own)/1024)
	}
	return nil
}

// start starts a fixture as the packages for tests do, and stops it.
func (row *fixtureRow) start(ctx context.Context) error {
	fixture := exec.CommandContext(ctx, row.binary, "fixture")
	requests, inErr := fixture.StdinPipe()
	answers, outErr := fixture.StdoutPipe()
	began := time.Now()
	if err := errors.Join(inErr, outErr, fixture.Start()); err != nil {
		return err
	}
	err := row.awaitUsable(ctx, requests, answers)
	row.took = append(row.took, time.Since(began))
	var memoryErr, ownErr error
	row.memory, memoryErr = statusFigure(fixture.Process.Pid, "VmRSS")
	row.own, ownErr = statusFigure(fixture.Process.Pid, "RssAnon")
	if err := errors.Join(err, memoryErr, ownErr, requests.Close(), fixture.Wait()); err != nil {
		return err
	}
	row.processor = append(row.processor, fixture.ProcessState.UserTime()+fixture.ProcessState.SystemTime())
	return nil
}

func (row *fixtureRow) awaitUsable(ctx context.Context, requests io.Writer, answers io.Reader) error {
	var answer struct {
		Error  string
		Result struct{ SchemaRegistry struct{ URL string } }
	}
	if _, err := fmt.Fprintln(requests, "start", row.options); err != nil {
		return err
	}
	if err := json.NewDecoder(answers).Decode(&answer); err != nil {
		return err
	}
	if answer.Error != "" {
		return errors.New(answer.Error)
	}
	if !row.registers {
		return nil
	}
	body, err := json.Marshal(map[string]string{"schema": avroSchema(1)})
	return errors.Join(err, askRegistry(ctx, http.MethodPost, answer.Result.SchemaRegistry.URL+"/subjects/first/versions", string(body)))
}

func askRegistry(ctx context.Context, method, url, body string) error {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s: %s", method, url, response.Status, answer)
	}
	return err
}

// avroSchema returns a schema of about 600 bytes, another one for each number.
func avroSchema(number int) string {
	fields := make([]string, 10)
	for i := range fields {
		fields[i] = fmt.Sprintf(`{"name":"field%d","type":["null","long"],"default":null}`, i)
	}
	return fmt.Sprintf(`{"type":"record","name":"Event%d","fields":[%s]}`, number, strings.Join(fields, ","))
}

func startsWithSchemas(ctx context.Context, r *run, sizes []int) error {
	const count = 5
	fmt.Printf("\n`understudy start` on a folder with schemas of %d bytes, ten in a subject, until it serves the last; medians of %d\n\n", len(avroSchema(1)), count)
	fmt.Printf("%-32s %8s %8s %8s\n", "", "ms", "VmRSS", "RssAnon")
	for _, size := range sizes {
		dir := filepath.Join(r.dir, fmt.Sprint("schemas", size))
		if err := whileStarted(ctx, r, dir, "", func(p *fleet.Process) error { return storeSchemas(ctx, p.Field("kafka"), size) }); err != nil {
			return err
		}
		for _, address := range []string{"", "127.0.0.1:0"} {
			var took []time.Duration
			var last aStart
			for range count {
				began := time.Now()
				err := whileStarted(ctx, r, dir, address, func(p *fleet.Process) (err error) {
					if address != "" {
						err = askRegistry(ctx, http.MethodGet, fmt.Sprint(p.Field("schema-registry"), "/schemas/ids/", size), "")
					}
					took = append(took, time.Since(began))
					return errors.Join(err, last.readMemory(0, p))
				})
				if err != nil {
					return err
				}
			}
			name := fmt.Sprint(size, " schemas")
			if address == "" {
				name += ", no registry"
			}
			fmt.Printf("%-32s %8s %8.1f %8.1f\n", name, ms(summarise(took).median), float64(last.memory)/1024, float64(last.own)/1024)
		}
	}
	return nil
}

// whileStarted runs `understudy start` during a function. Without an address, it has no registry.
func whileStarted(ctx context.Context, r *run, dir, registry string, use func(*fleet.Process) error) error {
	process, err := fleet.Start(ctx, fleet.ProcessSpec{
		Name:    "understudy start",
		Command: []string{r.binary, "start", "--kafka", "127.0.0.1:0", "--zookeeper", "127.0.0.1:0", "--data", dir, "--schema-registry=" + registry},
	})
	if err != nil {
		return err
	}
	return errors.Join(use(process), process.Stop(ctx))
}

// storeSchemas writes the topic as Confluent's server leaves it, with one batch for each schema.
func storeSchemas(ctx context.Context, broker string, count int) error {
	const topic = "_schemas"
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(1400))
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, map[string]*string{"cleanup.policy": new("compact")}, topic); err != nil {
		return err
	}
	records := make([]*kgo.Record, count)
	for i := range records {
		names := fmt.Sprintf(`"subject":"topic%d-value","version":%d`, i/10, i%10+1)
		records[i] = kgo.KeyStringRecord(`{"keytype":"SCHEMA",`+names+`,"magic":1}`,
			fmt.Sprintf(`{%s,"id":%d,"schemaType":"AVRO","schema":%q,"deleted":false}`, names, i+1, avroSchema(i+1)))
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}
